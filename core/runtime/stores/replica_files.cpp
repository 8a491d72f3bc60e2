#include "runtime/stores/replica_files.hpp"

#include <optional>
#include <utility>

#include "base/codec.hpp"
#include "data_dir/durable_file.hpp"
#include "data_dir/layout.hpp"
#include "data_dir/node_files.hpp"
#include "wire/checked_frame.hpp"

namespace kvstore::node::runtime {
namespace {

// Both have the same layout.  A version that knows no journal must refuse a node that has one.
constexpr uint8_t kFormatWithoutJournal = 1;
constexpr uint8_t kFormatWithJournal = 2;
constexpr Bytes kSealContext = "kvstore catalog";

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

Status parse_record(const std::string& path, Bytes bytes, raft::NodeId node,
                    const seal::Keyring* keys, ReplicaFiles* files) {
  const Result<Bytes> content = wire::checked_content(bytes, path.c_str());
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
  const Result<std::vector<layout::ReplicaFolder>> folders = layout::list_replicas(data_dir);
  if (!folders) return folders.status();
  for (const layout::ReplicaFolder& folder : *folders) files.folders[{folder.id}] = folder.path;
  const std::string path = layout::path(data_dir, layout::kHostingRecord);
  const Result<std::string> bytes = read_node_file(data_dir, layout::kHostingRecord);
  if (bytes.status().code() == Code::kNotFound) {
    if (files.folders.empty() && !has_hosted) return files;
    return corrupt(path + " is missing, but this node has hosted keyspaces");
  }
  if (!bytes) return bytes.status();
  if (Status s = parse_record(path, *bytes, node, keys, &files); !s.ok()) return s;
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
  return write_node_file(data_dir, layout::kHostingRecord, bytes);
}

Status transfer_hosting_record(const std::string& data_dir, raft::NodeId former,
                               raft::NodeId node) {
  const std::string path = layout::path(data_dir, layout::kHostingRecord);
  const Result<std::string> old = read_node_file(data_dir, layout::kHostingRecord);
  if (!old) return old.status().code() == Code::kNotFound ? Status() : old.status();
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
  return write_node_file(data_dir, layout::kHostingRecord, bytes);
}

}  // namespace kvstore::node::runtime
