#include "runtime/stores/replica_files.hpp"

#include <cerrno>
#include <charconv>
#include <filesystem>
#include <optional>
#include <utility>

#include <fmt/format.h>
#include <unistd.h>

#include "base/codec.hpp"
#include "data_dir/durable_file.hpp"
#include "wire/checked_frame.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr const char* kHostingFile = "keyspaces";
// Both have the same layout.  A version that knows no journal must refuse a node that has one.
constexpr uint8_t kFormatWithoutJournal = 1;
constexpr uint8_t kFormatWithJournal = 2;
constexpr Bytes kSealContext = "kvstore catalog";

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

// The catalog has password hashes.
std::string seal_catalog(const seal::Keyring* keys, const std::string& catalog) {
  if (keys == nullptr) return catalog;
  std::string sealed(catalog.size() + seal::kValueOverheadBytes, '\0');
  seal::Sealer sealer;
  keys->seal(&sealer, {kSealContext}, {catalog}, sealed.data());
  return sealed;
}

std::optional<std::string> open_catalog(const seal::Keyring* keys, Bytes stored) {
  if (keys == nullptr) return std::string(stored);
  if (stored.size() < seal::kValueOverheadBytes) return std::nullopt;
  std::string catalog(stored.size() - seal::kValueOverheadBytes, '\0');
  if (!keys->open({kSealContext}, stored, catalog.data())) return std::nullopt;
  return catalog;
}

Status read_record(const std::string& path, raft::NodeId node, const seal::Keyring* keys,
                   ReplicaFiles* files) {
  const Result<std::string> bytes = read_whole_file(path);
  if (!bytes) return bytes.status();
  const Result<Bytes> content = wire::checked_content(*bytes, path.c_str());
  if (!content) return content.status();
  Decoder d(*content);
  const uint8_t format = d.u8();
  if (format > kFormatWithJournal) return newer_format(path, format, kFormatWithJournal);
  const raft::NodeId owner{d.u64()};
  const raft::NodeId newest_created{d.varint()};
  const uint64_t version = d.varint();
  const std::optional<std::string> encoded = open_catalog(keys, d.bytes());
  if (format == 0 || !d.done()) return corrupt(path + " is damaged");
  if (owner != node) return corrupt(path + " belongs to another node.json");
  if (!encoded) return corrupt(path + " cannot be decrypted");
  Result<CatalogPtr> catalog = Catalog::decode({version, *encoded});
  if (!catalog) return corrupt(path + " is damaged");
  files->record = {std::move(*catalog), newest_created};
  files->has_journal = format == kFormatWithJournal;
  return Status();
}

}  // namespace

Result<ReplicaFiles> read_replica_files(const std::string& data_dir, raft::NodeId node,
                                        const seal::Keyring* keys, bool has_hosted) {
  ReplicaFiles files;
  if (Status s = list_folders(data_dir + "/replicas", &files.folders); !s.ok()) return s;
  const std::string path = data_dir + "/" + kHostingFile;
  if (::access(path.c_str(), F_OK) != 0 && errno == ENOENT) {
    if (files.folders.empty() && !has_hosted) return files;
    return corrupt(path + " is missing, but this node has hosted keyspaces");
  }
  if (Status s = read_record(path, node, keys, &files); !s.ok()) return s;
  return files;
}

Status write_hosting_record(const std::string& data_dir, raft::NodeId node,
                            const seal::Keyring* keys, const HostingRecord& record,
                            bool has_journal) {
  std::string bytes;
  Encoder e(&bytes);
  e.u8(has_journal ? kFormatWithJournal : kFormatWithoutJournal);
  e.u64(node.value);
  e.varint(record.newest_created.value);
  e.varint(record.catalog->version);
  e.bytes(seal_catalog(keys, record.catalog->encode()));
  wire::append_checksum(&bytes);
  return write_durable_file(data_dir, kHostingFile, bytes);
}

Status transfer_hosting_record(const std::string& data_dir, raft::NodeId former,
                               raft::NodeId node) {
  const std::string path = data_dir + "/" + kHostingFile;
  if (::access(path.c_str(), F_OK) != 0 && errno == ENOENT) return Status();
  const Result<std::string> old = read_whole_file(path);
  if (!old) return old.status();
  const Result<Bytes> content = wire::checked_content(*old, path.c_str());
  if (!content) return content.status();
  Decoder d(*content);
  std::string bytes;
  Encoder e(&bytes);
  e.u8(d.u8());
  if (d.u64() != former.value) return Status();
  e.u64(node.value);
  e.raw(d.raw(d.remaining()));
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
