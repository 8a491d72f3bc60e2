#include "prune_old_data.hpp"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <map>
#include <set>

#include <fmt/format.h>

#include "base/mount_point.hpp"
#include "common/durable_output.hpp"
#include "data_dir/durable_file.hpp"
#include "data_dir/layout.hpp"
#include "display.hpp"
#include "json_out.hpp"
#include "restore_directory.hpp"
#include "run.hpp"
#include "set_aside.hpp"

namespace kvstore::cli {
namespace {

namespace fs = std::filesystem;

// Keeps a partly deleted folder from passing for a data directory.
constexpr const char* kPrunedExtension = ".pruned";

bool is_old_data(const fs::path& path) {
  const std::string_view prefix = layout::kOldDataPrefix;
  const std::string name = path.extension() == kPrunedExtension ? path.stem() : path.filename();
  return name.starts_with(prefix) && name != prefix &&
         name.find_first_not_of("0123456789", prefix.size()) == std::string::npos;
}

std::vector<layout::ReplicaFolder> replica_folders(const fs::path& dir) {
  Result<std::vector<layout::ReplicaFolder>> folders = layout::list_replicas(dir);
  if (folders) return std::move(*folders);
  throw fs::filesystem_error("", dir / layout::kReplicas, {errno, std::generic_category()});
}

bool is_damaged_replica(const std::string& folder) {
  return !layout::lacks(folder, layout::kDamaged) || !layout::lacks(folder, layout::kRepair);
}

bool is_complete_replica(const std::string& folder) {
  return layout::has(folder, layout::kState) && layout::lacks(folder, layout::kCatchingUp) &&
         layout::lacks(folder, layout::kSuspect) && !is_damaged_replica(folder);
}

// A keyspace that was recovered, or created again, may lack what its earlier replicas have.
bool is_same_group(const layout::ReplicaFolder& a, const layout::ReplicaFolder& b) {
  const Result<std::string> first = read_whole_file(layout::path(a.path, layout::kGroup));
  const Result<std::string> second = read_whole_file(layout::path(b.path, layout::kGroup));
  return first && second && *first == *second;
}

// Returns why `old` may have the only copy of some data, or "".
std::string reason_to_keep(const fs::path& old, const fs::path& dir) {
  const IdentityFile node = identity_in(dir), former = identity_in(old);
  if (node.cluster == wire::ClusterId{} || !is_complete_replica(dir))
    return "the node has not caught up with a cluster";
  if (former.cluster != node.cluster) return "it is not from the node's current cluster";
  if (former.id == node.id) return "the node was not rebuilt, and its files may be an older copy";
  if (const fs::path staged = old / layout::kRestores; fs::exists(staged) && !fs::is_empty(staged))
    return "it has a backup that waits to become a keyspace";
  const std::vector<layout::ReplicaFolder> replicas = replica_folders(old);
  if (is_damaged_replica(old) ||
      std::ranges::any_of(replicas, is_damaged_replica, &layout::ReplicaFolder::path))
    return "it was found damaged, or to differ from the other members";
  std::map<std::string, layout::ReplicaFolder> newest;  // by keyspace
  for (const layout::ReplicaFolder& replica : replica_folders(dir)) {
    if (is_complete_replica(replica.path) && newest[replica.keyspace].id < replica.id)
      newest[replica.keyspace] = replica;
  }
  // --force deletes all of them, so the user must see all of them.
  std::set<std::string> gaps;
  for (const layout::ReplicaFolder& replica : replicas) {
    const std::string& name = replica.keyspace;
    if (!newest.contains(name)) {
      gaps.insert(fmt::format("no complete replica of '{}'", name));
    } else if (newest[name].id < replica.id) {
      gaps.insert(fmt::format("an older replica of '{}'", name));
    } else if (!is_same_group(newest[name], replica)) {
      gaps.insert(fmt::format(
          "a '{}' that is not known to continue the old one, as after a recovery", name));
    }
  }
  return gaps.empty() ? "" : fmt::format("the node has {}", fmt::join(gaps, " and "));
}

Status check_can_prune(const fs::path& old, const Options& options) {
  if (is_mount_point_or_link(old) || !fs::is_directory(old))
    return invalid(old.string() + " is a file, a mount point or a symbolic link: move it first");
  // remove_all() would empty a mounted disk.  It does not follow links.
  for (const fs::directory_entry& entry : fs::recursive_directory_iterator(old)) {
    if (entry.is_directory() && !entry.is_symlink() && is_mount_point_or_link(entry.path()))
      return invalid(entry.path().string() + " is a mount point: unmount it first");
  }
  if (options.force || old.extension() == kPrunedExtension) return Status();
  const std::string reason = reason_to_keep(old, options.data_dir);
  if (reason.empty()) return Status();
  return invalid(
      fmt::format("{} may have the only copy of some data, because {}. If the node is still "
                  "catching up, try again later. If you no longer need that data, pass --force",
                  old.string(), reason));
}

Status delete_old_data(const fs::path& old) {
  const fs::path pruned = fs::path(old).replace_extension(kPrunedExtension);
  if (pruned != old) {
    fs::remove_all(pruned);
    fs::rename(old, pruned);
    if (Status s = tools::sync_folder(old.parent_path()); !s.ok()) return s;
  }
  fs::remove_all(pruned);
  return tools::sync_folder(old.parent_path());
}

}  // namespace

Status prune_old_data(const Options& options, Io& io) try {
  std::set<std::string> folders;
  std::vector<sdk::Fd> locks;
  for (const fs::directory_entry& entry : fs::directory_iterator(options.data_dir)) {
    if (!is_old_data(entry)) continue;
    if (Status s = lock_data_dir(entry, &locks); !s.ok()) return s;
    if (Status s = check_can_prune(entry, options); !s.ok()) return s;
    folders.insert(entry.path());
  }
  std::string text =
      folders.empty() ? "OK " + escape(options.data_dir) + " has no old files\n" : "";
  for (const std::string& folder : folders) {
    if (Status s = options.dry_run ? Status() : delete_old_data(folder); !s.ok()) return s;
    text += (options.dry_run ? "Would delete " : "OK deleted ") + escape(folder) + '\n';
  }
  print_result(options, io, {{"paths", folders}, {"dry_run", options.dry_run}}, text);
  return Status();
} catch (const fs::filesystem_error& error) {
  const std::string path = error.path1().empty() ? options.data_dir : error.path1().string();
  return {Code::kIo, path + ": " + error.code().message()};
}

}  // namespace kvstore::cli
