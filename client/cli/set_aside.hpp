// Empties the data directory of a stopped node without deleting anything.  The files move to a
// folder inside it, because the directory may be a mount point.  See data_dir/layout.hpp.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "base/status.hpp"
#include "common/scratch_file.hpp"
#include "options.hpp"

namespace kvstore::cli {

// Appends the locks that keep a server, etcd and these commands out of `dir`.  BUSY if one of them
// is using it.  With `has_own_lock`, the caller already holds that of the commands.
Status lock_data_dir(const std::filesystem::path& dir, std::vector<sdk::Fd>* locks,
                     bool has_own_lock = false);

// Checks that `dir` is empty or belongs to a stopped kvstore or etcd, and that its files can move.
Status check_can_empty(const std::filesystem::path& dir);

// Returns true if a restore command has left files in `dir`, whether it has finished or not.
bool has_earlier_restore(const std::filesystem::path& dir);

// The place for the files of a restore.  If they replace anything, it is a temporary folder, so
// that an invalid backup leaves the data directory as it was.  Otherwise it is the data directory.
class RestoreTarget {
 public:
  explicit RestoreTarget(const Options& options);
  RestoreTarget(const RestoreTarget&) = delete;
  ~RestoreTarget();

  // The folder may not exist yet.
  const std::filesystem::path& path() const { return path_; }
  // Call it when all files are written.  Puts them in the place of the former content.
  Status commit(Io& io);

 private:
  const std::filesystem::path data_dir_;
  const bool sets_aside_;
  std::filesystem::path path_;
  sdk::Fd lock_;  // keeps other commands out of the temporary folder
  bool is_temporary_ = false;
  bool was_interrupted_ = false;  // the folder is from an earlier restore
};

}  // namespace kvstore::cli
