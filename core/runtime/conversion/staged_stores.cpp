#include "runtime/conversion/staged_stores.hpp"

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <utility>

#include <fmt/format.h>
#include <unistd.h>

#include "base/mount_point.hpp"
#include "data_dir/layout.hpp"
#include "runtime/disk/storage_directory.hpp"
#include "runtime/stores/replica_files.hpp"

namespace kvstore::node::runtime {
namespace {

std::string verified_text(raft::NodeId node) {
  return fmt::format("{:016x}\n", node.value);
}

// Returns true if the staged store must replace the old one, which may be partly deleted.
Result<bool> is_committed(const std::string& folder, const char* store, raft::NodeId node,
                          const std::string& plugin) {
  // The folder may be the only remains of an earlier node, or node.json may have been edited.
  const std::string mark = layout::path(staging_folder(folder), layout::kVerified);
  if (::access(mark.c_str(), F_OK) != 0 && errno == ENOENT) return false;
  const Result<std::string> owner = read_whole_file(mark);
  if (!owner) return owner.status();
  if (*owner != verified_text(node)) return false;
  const Result<std::string> staged = storage_plugin_of(layout::path(staging_folder(folder), store));
  if (!staged) return staged.status();
  return *staged == plugin;
}

Status settle_replica(const std::string& folder, const IdentityFile& node) {
  const std::string staging = staging_folder(folder);
  if (::access(staging.c_str(), F_OK) != 0) return Status();
  // A killed process may have left the new node.json only in the page cache.
  if (Status s = make_durable_directory(folder); !s.ok()) return s;
  for (const auto& [store, plugin] :
       {std::pair{layout::kLog, node.log_plugin}, std::pair{layout::kState, node.state_plugin}}) {
    const Result<bool> replaces = is_committed(folder, store, node.id, plugin);
    if (!replaces) return replaces.status();
    if (!*replaces) continue;
    const std::string from = layout::path(staging, store), to = layout::path(folder, store);
    if (Status s = remove_folder(to); !s.ok()) return s;
    if (std::rename(from.c_str(), to.c_str()) != 0) return io_error("cannot rename", from);
    if (Status s = make_durable_directory(folder); !s.ok()) return s;
  }
  if (Status s = remove_folder(staging); !s.ok()) return s;
  return make_durable_directory(folder);
}

// The converted logs have all its writes.  A plugin that shares its syncs gets a new one.
Status delete_journal(const std::string& data_dir, raft::NodeId node, const seal::Keyring* keys,
                      const ReplicaFiles& files) {
  Status status = make_durable_directory(data_dir);
  if (status.ok() && files.has_journal)
    status = write_hosting_record(data_dir, node, keys, files.record, /*has_journal=*/false);
  return status.ok() ? remove_folder(layout::path(data_dir, layout::kJournal)) : status;
}

}  // namespace

std::string staging_folder(const std::string& replica_folder) {
  return layout::path(replica_folder, layout::kConverting);
}

Status mark_verified(const std::string& replica_folder, raft::NodeId node) {
  return write_durable_file(staging_folder(replica_folder), layout::kVerified, verified_text(node));
}

Status check_replaceable(const std::string& store) {
  if (!is_mount_point_or_link(store)) return Status();
  return invalid(store + " is a mount point or a symbolic link: make it an ordinary folder first");
}

Status settle_staged_stores(const std::string& data_dir, const IdentityFile& node,
                            const seal::Keyring* keys) {
  const Result<ReplicaFiles> files = read_replica_files(data_dir, node.id, keys, node.has_hosted);
  if (!files) return files.status();
  for (const auto& [id, folder] : files->folders) {
    if (Status s = settle_replica(folder, node); !s.ok()) return s;
  }
  const Result<bool> has_new_log = is_committed(data_dir, layout::kLog, node.id, node.log_plugin);
  if (!has_new_log) return has_new_log.status();
  if (*has_new_log) {
    if (Status s = delete_journal(data_dir, node.id, keys, *files); !s.ok()) return s;
  }
  return settle_replica(data_dir, node);
}

}  // namespace kvstore::node::runtime
