#include "runtime/keyspaces/replica_files.hpp"

#include <cerrno>
#include <charconv>
#include <filesystem>
#include <utility>

#include <fmt/format.h>
#include <unistd.h>

#include "base/codec.hpp"
#include "runtime/data_dir/durable_file.hpp"
#include "wire/checked_frame.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr const char* kHostingFile = "keyspaces";
constexpr uint8_t kHostingFormat = 1;

Status file_system_error(const char* doing, const std::string& path, std::error_code error) {
  errno = error.value();
  return io_error(doing, path);
}

// Returns kNoNode for a name that replica_folder() does not make, such as lost+found.
raft::NodeId replica_of_folder(Bytes name) {
  const size_t dot = name.find('.');
  if (dot == Bytes::npos || !validate_keyspace_name(name.substr(0, dot)).ok()) return {};
  const Bytes digits = name.substr(dot + 1);
  raft::NodeId id;
  std::from_chars(digits.begin(), digits.end(), id.value);
  return digits == std::to_string(id.value) ? id : raft::kNoNode;
}

Status list_folders(const std::string& path, std::map<raft::NodeId, std::string>* folders) {
  std::error_code error;
  for (std::filesystem::directory_iterator it(path, error), end; !error && it != end;
       it.increment(error)) {
    if (const raft::NodeId id = replica_of_folder(it->path().filename().string()))
      (*folders)[id] = it->path();
  }
  if (!error || error == std::errc::no_such_file_or_directory) return Status();
  return file_system_error("cannot list", path, error);
}

Result<HostingRecord> read_record(const std::string& path, raft::NodeId node) {
  const Result<std::string> bytes = read_whole_file(path);
  if (!bytes) return bytes.status();
  const Result<Bytes> content = wire::checked_content(*bytes, path.c_str());
  if (!content) return content.status();
  Decoder d(*content);
  const uint8_t format = d.u8();
  if (format > kHostingFormat) return newer_format(path, format, kHostingFormat);
  const raft::NodeId owner{d.u64()};
  const raft::NodeId newest_created{d.varint()};
  Result<CatalogPtr> catalog = Catalog::decode({d.varint(), std::string(d.bytes())});
  if (format != kHostingFormat || !d.done() || !catalog) return corrupt(path + " is damaged");
  if (owner != node) return corrupt(path + " belongs to another node.json");
  return HostingRecord{std::move(*catalog), newest_created};
}

}  // namespace

Result<ReplicaFiles> read_replica_files(const std::string& data_dir, raft::NodeId node,
                                        bool has_hosted) {
  ReplicaFiles files;
  if (Status s = list_folders(data_dir + "/replicas", &files.folders); !s.ok()) return s;
  const std::string path = data_dir + "/" + kHostingFile;
  if (::access(path.c_str(), F_OK) != 0 && errno == ENOENT) {
    if (files.folders.empty() && !has_hosted) return files;
    return corrupt(path + " is missing, but this node has hosted keyspaces");
  }
  Result<HostingRecord> record = read_record(path, node);
  if (!record) return record.status();
  files.record = std::move(*record);
  return files;
}

Status write_hosting_record(const std::string& data_dir, raft::NodeId node,
                            const HostingRecord& record) {
  std::string bytes;
  Encoder e(&bytes);
  e.u8(kHostingFormat);
  e.u64(node.value);
  e.varint(record.newest_created.value);
  e.varint(record.catalog->version);
  e.bytes(record.catalog->encode());
  wire::append_checksum(&bytes);
  return write_durable_file(data_dir, kHostingFile, bytes);
}

std::string replica_folder(const std::string& data_dir, const Keyspace& keyspace,
                           raft::NodeId replica) {
  return fmt::format("{}/replicas/{}.{}", data_dir, keyspace.name, replica.value);
}

Status remove_replica_folder(const std::string& path) {
  std::error_code error;
  std::filesystem::remove_all(path, error);
  return error ? file_system_error("cannot delete", path, error) : Status();
}

}  // namespace kvstore::node::runtime
