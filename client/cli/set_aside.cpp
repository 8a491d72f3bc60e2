#include "set_aside.hpp"

#include <algorithm>
#include <vector>

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/mount_point.hpp"
#include "command.hpp"
#include "common/durable_output.hpp"
#include "data_dir/durable_file.hpp"
#include "data_dir/layout.hpp"
#include "display.hpp"
#include "json_out.hpp"
#include "prune_old_data.hpp"

namespace kvstore::cli {
namespace {

namespace fs = std::filesystem;

bool is_restore_file(const std::string& name) {
  return layout::kind_of(name) == layout::Kind::kRestore;
}

Result<std::vector<std::string>> content_names(const fs::path& dir) {
  std::vector<std::string> names;
  std::error_code error;
  for (fs::directory_iterator it(dir, error), end; !error && it != end; it.increment(error)) {
    const std::string name = it->path().filename();
    if (layout::kind_of(name) != layout::Kind::kInert) names.push_back(name);
  }
  if (error) return Status(Code::kIo, dir.string() + ": " + error.message());
  return names;
}

void remove_content(const fs::path& dir) {
  std::error_code error;
  for (fs::directory_iterator it(dir, error), end; !error && it != end; it.increment(error))
    fs::remove_all(it->path(), error);
}

Status move_entries(const std::vector<std::string>& names, const fs::path& from,
                    const fs::path& to) {
  for (const std::string& name : names) {
    if (layout::has(to, name)) return invalid((to / name).string() + " already exists: rename it");
    if (std::rename((from / name).c_str(), (to / name).c_str()) != 0)
      return tools::file_error(from / name);
  }
  if (Status s = tools::sync_folder(to); !s.ok()) return s;
  return tools::sync_folder(from);
}

// A damaged directory may lack any file.  node.json alone could be a configuration file.
bool is_data_dir(const fs::path& dir, const std::vector<std::string>& names) {
  const auto has = [&](const char* name) { return layout::has(dir, name); };
  const auto signs = {layout::kEtcdSnapshots, layout::kEtcdLog, layout::kNewData,
                      layout::kPartialOldData};
  return layout::has(dir / layout::kLog, layout::kEngineMark) ||
         layout::has(dir / layout::kState, layout::kEngineMark) ||
         std::ranges::any_of(signs, has) || (has(layout::kIdentity) && has(layout::kLock)) ||
         (has(layout::kRestorePlan) && has(layout::kEtcdFolder)) ||
         std::ranges::all_of(names, is_restore_file);
}

// The files of a data directory, and the locks that keep its server from starting.
struct LockedContent {
  std::vector<std::string> names;
  std::vector<sdk::Fd> locks;
};

Result<LockedContent> lock_content(const fs::path& dir, bool has_own_lock = false) {
  LockedContent content;
  if (Status s = lock_data_dir(dir, &content.locks, has_own_lock); !s.ok()) return s;
  Result<std::vector<std::string>> names = content_names(dir);
  if (!names) return names.status();
  if (!is_data_dir(dir, *names))
    return invalid(dir.string() + " is not a data directory of kvstore or etcd: check the path");
  for (const std::string& name : *names) {
    if (!is_mount_point_or_link(dir / name)) continue;
    return invalid((dir / name).string() +
                   " is a mount point or a symbolic link: unmount it or remove the link first");
  }
  content.names = std::move(*names);
  return content;
}

// Returns the new folder, or "" if there was nothing to move.
Result<std::string> set_aside(const fs::path& dir, std::vector<std::string> names) {
  if (names.empty()) return std::string();
  const fs::path partial = dir / layout::kPartialOldData;
  std::erase(names, layout::kPartialOldData);
  if (Status s = tools::make_folders(partial); !s.ok()) return s;
  if (Status s = move_entries(names, dir, partial); !s.ok()) return s;
  const std::string folder = layout::next_old_data_folder(dir);
  if (Status s = rename_durably(partial, folder); !s.ok()) return s;
  return folder;
}

// The snapshot file goes first, because it marks a restore as complete.
Status remove_earlier_restore(const fs::path& dir, std::vector<std::string> names) {
  std::erase_if(names, [](const std::string& name) {
    return !is_restore_file(name) && name != layout::kRestores &&
           !name.starts_with(layout::kEtcdFolder);
  });
  names.insert(names.begin(), layout::kRestoreSnapshot);
  for (const std::string& name : names) {
    std::error_code error;
    if (name == layout::kRestores) {
      fs::remove_all(dir / name, error);
    } else {
      fs::remove(dir / name, error);
    }
    if (error) return {Code::kIo, (dir / name).string() + ": " + error.message()};
  }
  return tools::sync_folder(dir);
}

Status run_set_aside(const Options& options, Io& io) {
  const Result<LockedContent> content = lock_content(options.data_dir);
  if (!content) return content.status();
  const Result<std::string> folder = set_aside(options.data_dir, content->names);
  if (!folder) return folder.status();
  if (folder->empty()) {
    print_result(options, io, {{"path", nullptr}},
                 "OK " + escape(options.data_dir) + " is already empty\n");
  } else {
    print_result(options, io, {{"path", *folder}},
                 "OK the old files are in " + escape(*folder) + '\n');
  }
  return Status();
}

}  // namespace

Status lock_data_dir(const fs::path& dir, std::vector<sdk::Fd>* locks, bool has_own_lock) {
  // The locks of this command, a node, its stores and etcd.
  for (const std::string name :
       {".", layout::kLock, layout::kLog, layout::kState, layout::kEtcdDatabase}) {
    if (name == "." && has_own_lock) continue;
    const fs::path path = dir / name;
    const int mode = name == "." ? LOCK_EX : LOCK_SH;  // a restore may be reading etcd's database
    const int fd = locks->emplace_back(::open(path.c_str(), O_RDONLY | O_CLOEXEC)).get();
    if (fd < 0 ? errno == ENOENT || errno == ENOTDIR : ::flock(fd, mode | LOCK_NB) == 0) continue;
    if (errno != EWOULDBLOCK) return tools::file_error(path);
    return Status(Code::kBusy, "another process is using " + dir.string() + ": stop it first");
  }
  return Status();
}

Status check_can_empty(const fs::path& dir) {
  return lock_content(dir).status();
}

bool has_earlier_restore(const fs::path& dir) {
  const auto names = {layout::kRestoreSnapshot, layout::kRestorePlan, layout::kNewData};
  return std::ranges::any_of(names, [&](const char* name) { return layout::has(dir, name); });
}

RestoreTarget::RestoreTarget(const Options& options)
    : data_dir_(options.data_dir), sets_aside_(options.restore.sets_aside), path_(data_dir_) {
  std::error_code ignored;
  // The files of a single keyspace get their names only after they are checked.
  if (!options.as_keyspace.empty()) return;
  if (sets_aside_ ? !fs::exists(data_dir_, ignored) : !has_earlier_restore(data_dir_)) return;
  path_ /= layout::kNewData;
  is_temporary_ = true;
  lock_ = sdk::Fd(::open(data_dir_.c_str(), O_RDONLY | O_CLOEXEC));
  if (::flock(lock_.get(), LOCK_EX) != 0) lock_ = sdk::Fd();  // commit() reports the cause
  was_interrupted_ = fs::exists(path_, ignored);
  remove_content(path_);
}

RestoreTarget::~RestoreTarget() {
  std::error_code ignored;
  if (!is_temporary_) return;
  remove_content(path_);
  // The old files may be gone already.  Only this folder then keeps the server from starting empty.
  if (!was_interrupted_) fs::remove(path_, ignored);
}

Status RestoreTarget::commit(Io& io) {
  if (!is_temporary_) return Status();
  Result<std::vector<std::string>> restored = content_names(path_);
  if (!restored) return restored.status();
  Result<LockedContent> content = lock_content(data_dir_, lock_.get() >= 0);
  if (!content) return content.status();
  is_temporary_ = false;  // after an error, the folder keeps the server from starting empty
  std::erase(content->names, layout::kNewData);
  if (sets_aside_) {
    const Result<std::string> folder = set_aside(data_dir_, content->names);
    if (!folder) return folder.status();
    if (!folder->empty()) io.err << "The old files are in " << escape(*folder) << ".\n";
  } else if (Status s = remove_earlier_restore(data_dir_, content->names); !s.ok()) {
    return s;
  }
  // The snapshot file comes last, because it marks a restore as complete.
  std::erase(*restored, layout::kRestoreSnapshot);
  if (Status s = move_entries(*restored, path_, data_dir_); !s.ok()) return s;
  if (Status s = move_entries({layout::kRestoreSnapshot}, path_, data_dir_); !s.ok()) return s;
  return ::rmdir(path_.c_str()) == 0 ? tools::sync_folder(data_dir_) : tools::file_error(path_);
}

void add_data_dir_commands(CLI::App& app, Options& options) {
  CLI::App& group = add_group(app, "data-dir", "Empty a data directory, or delete its old files");
  CLI::App& move = add_command(group, options, "set-aside", offline<run_set_aside>,
                               "Move the content of DIR to DIR/old-data-N (offline)");
  CLI::App& prune = add_command(group, options, "prune", offline<prune_old_data>,
                                "Delete the folders DIR/old-data-N (the node may be running)");
  prune.add_flag("--dry-run", options.dry_run, "Only show what would be deleted");
  prune.add_flag("--force", options.force, "Also delete what may be the only copy of some data");
  for (CLI::App* command : {&move, &prune}) {
    add_argument(*command, "DIR", options.data_dir, "A data directory of kvstore or etcd");
    command->callback([&options] { require(!options.data_dir.empty(), "DIR is empty"); });
  }
}

}  // namespace kvstore::cli
