#include "data_dir/identity_file.hpp"

#include <cerrno>
#include <charconv>
#include <cstring>

#include <kvstore/sdk/text/json.hpp>

#include <boost/uuid/random_generator.hpp>
#include <boost/uuid/string_generator.hpp>
#include <boost/uuid/uuid.hpp>
#include <fcntl.h>
#include <fmt/format.h>
#include <nlohmann/json.hpp>
#include <sys/file.h>
#include <unistd.h>

#include "base/crc32c.hpp"
#include "data_dir/layout.hpp"
#include "data_dir/node_files.hpp"

namespace kvstore {
namespace {

using nlohmann::json;

constexpr const char* kChecksumKey = "crc32c";

std::string checksum_of(const nlohmann::ordered_json& fields) {
  return fmt::format("{:08x}", crc32c(0, fields.dump()));
}

uint32_t format_of(const IdentityFile& identity) {
  return identity.sealed ? IdentityFile::kSealedFormat : IdentityFile::kFormat;
}

Result<IdentityFile> parse(const json& j) {
  IdentityFile out;
  out.sealed = j.value("sealed", false);
  if (j.at("format").get<uint32_t>() != format_of(out)) {
    return Status(Code::kIncompatible, "written by another version of kvstore");
  }
  out.name = j.at("node_id").get<std::string>();
  out.log_plugin = j.at("log_plugin").get<std::string>();
  out.state_plugin = j.at("state_plugin").get<std::string>();
  std::string id = j.at("id").get<std::string>();
  auto [end, error] = std::from_chars(id.data(), id.data() + id.size(), out.id.value, 16);
  if (error != std::errc() || end != id.data() + id.size() || !out.id ||
      out.id.value > wire::kNodeIdMax) {
    return Status(Code::kCorrupt, "'id' is not a node id");
  }
  if (j.contains("restored_file")) out.restored_file = j["restored_file"].get<uint32_t>();
  out.feature_level = j.value("feature_level", uint32_t{0});
  out.removed = j.value("removed", false);
  out.has_hosted = j.value("has_hosted", false);
  if (j.contains("is_alone")) out.is_alone = j["is_alone"].get<bool>();
  out.original_addresses = j.value("original_addresses", std::vector<std::string>());
  out.damage_time_ms = j.value("damage_time_ms", uint64_t{0});
  out.former_id = {std::stoull(j.value("former_id", "0"), nullptr, 16)};
  out.lacks_stores = j.value("lacks_stores", false);
  std::string cluster = j.at("cluster_id").get<std::string>();
  if (!cluster.empty()) {
    boost::uuids::uuid uuid = boost::uuids::string_generator()(cluster);
    std::copy(uuid.begin(), uuid.end(), out.cluster.begin());
  }
  return out;
}

// Until a restore has moved any of a node's files, the node can still start.
Status check_not_half_emptied(const std::string& data_dir) {
  if (!layout::has(data_dir, layout::kPartialOldData) &&
      (layout::has(data_dir, layout::kIdentity) || !layout::has(data_dir, layout::kNewData)))
    return Status();
  return invalid(
      fmt::format("'kvstore-client data-dir set-aside' or a restore with --set-aside did not "
                  "finish in {}: run it again",
                  data_dir));
}

}  // namespace

bool is_intact_identity(const std::string& text) {
  auto fields = sdk::parse_json<nlohmann::ordered_json>(text);
  if (!fields.is_object()) return false;
  const auto checksum = fields[kChecksumKey];
  fields.erase(kChecksumKey);
  return checksum.is_null() || checksum == checksum_of(fields);
}

Result<std::optional<IdentityFile>> read_identity(const std::string& data_dir) {
  const std::string path = layout::path(data_dir, layout::kIdentity);
  const Result<std::string> text = read_node_file(data_dir, layout::kIdentity);
  if (text.status().code() == Code::kNotFound) return std::optional<IdentityFile>();
  if (!text) return text.status();
  const json document = sdk::parse_json<json>(*text);
  if (!document.is_object()) return corrupt(path + " is damaged: it is not a JSON object");
  try {
    Result<IdentityFile> identity = parse(document);
    if (!identity) {
      return Status(identity.status().code(), path + ": " + identity.status().message());
    }
    if (!is_intact_identity(*text)) return corrupt(path + " is damaged: its checksum is wrong");
    return std::optional<IdentityFile>(std::move(*identity));
  } catch (const std::exception& e) {
    return Status(Code::kCorrupt, fmt::format("{} is damaged: {}", path, e.what()));
  }
}

Status write_identity(const std::string& data_dir, const IdentityFile& identity) {
  nlohmann::ordered_json j;
  j["format"] = format_of(identity);
  j["node_id"] = identity.name;
  j["id"] = fmt::format("{:016x}", identity.id.value);
  j["cluster_id"] =
      identity.cluster == wire::ClusterId{} ? "" : wire::cluster_id_text(identity.cluster);
  j["log_plugin"] = identity.log_plugin;
  j["state_plugin"] = identity.state_plugin;
  if (identity.sealed) j["sealed"] = true;
  if (identity.restored_file) j["restored_file"] = *identity.restored_file;
  if (identity.feature_level != 0) j["feature_level"] = identity.feature_level;
  if (identity.removed) j["removed"] = true;
  if (identity.has_hosted) j["has_hosted"] = true;
  if (identity.is_alone) j["is_alone"] = *identity.is_alone;
  if (!identity.original_addresses.empty()) j["original_addresses"] = identity.original_addresses;
  if (identity.damage_time_ms != 0) j["damage_time_ms"] = identity.damage_time_ms;
  if (identity.former_id) j["former_id"] = fmt::format("{:016x}", identity.former_id.value);
  if (identity.lacks_stores) j["lacks_stores"] = true;
  j[kChecksumKey] = checksum_of(j);
  return write_node_file(data_dir, layout::kIdentity, j.dump(2) + "\n");
}

raft::NodeId make_node_id() {
  wire::ClusterId random = make_cluster_id();
  uint64_t high = 0;
  uint64_t low = 0;
  std::memcpy(&high, random.data(), 8);
  std::memcpy(&low, random.data() + 8, 8);
  // A UUID has six fixed bits; mixing both halves leaves none of them fixed in the result.
  uint64_t id = (high * 0x9e3779b97f4a7c15u ^ low) & wire::kNodeIdMax;
  return {id == 0 ? 1 : id};
}

wire::ClusterId make_cluster_id() {
  boost::uuids::uuid uuid = boost::uuids::random_generator_pure()();
  wire::ClusterId id{};
  std::copy(uuid.begin(), uuid.end(), id.begin());
  return id;
}

Result<DataDirLock> DataDirLock::acquire(const std::string& data_dir) {
  if (Status made = make_durable_directory(data_dir); !made.ok()) return made;
  DataDirLock lock;
  lock.folder_ = sdk::Fd(::open(data_dir.c_str(), O_PATH | O_CLOEXEC));
  if (Status s = lock.renew(data_dir); !s.ok()) return s;
  if (Status s = check_not_half_emptied(data_dir); !s.ok()) return s;
  return lock;
}

Status DataDirLock::renew(const std::string& data_dir) {
  const std::string path = layout::path(data_dir, layout::kLock);
  file_ = sdk::Fd(::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644));
  if (file_.get() < 0) return io_error("cannot write to the data directory:", path);
  if (::flock(file_.get(), LOCK_EX | LOCK_NB) == 0) return Status();
  if (errno != EWOULDBLOCK) return io_error("cannot lock", path);
  return Status(Code::kBusy,
                fmt::format("another process is using the data directory {}", data_dir));
}

}  // namespace kvstore
