// Atomic, durable file creation.
#pragma once

#include <filesystem>
#include <string>

#include <sys/types.h>

#include "common/scratch_file.hpp"

namespace kvstore::tools {

// Writes to a temporary file, which commit() syncs and renames into place.  The file is deleted if
// the object is destroyed before commit().  Errors are one line and name the file.
class DurableOutput {
 public:
  // `temporary` must be in the same directory as `path`.  It is overwritten if it exists.  After
  // a signal it remains, and shows that the work is unfinished.
  // Writes fail before they take the disk reserve of a node, which has `reserve_bytes`.
  DurableOutput(std::string path, std::string temporary, uint64_t reserve_bytes = 0);
  // Leaves nothing behind if a signal ends the process.
  explicit DurableOutput(const std::string& path);
  ~DurableOutput();

  // The umask restricts `mode`.
  Status open(mode_t mode = 0600);
  Status write(Bytes bytes);
  // Discards everything after the first `kept_bytes`.
  Status restart(uint64_t kept_bytes = 0);
  // Syncs and renames the file.  Unless `replace` is true, fails if `path` exists.
  Status commit(bool replace) { return commit_as(path_, replace); }
  // Like commit(), with another name in the same directory.
  Status commit_as(const std::string& path, bool replace);

 private:
  const std::string path_, temporary_;
  const uint64_t reserve_bytes_;
  bool leaves_nothing_ = false;
  sdk::Fd fd_;
  bool has_name_ = false;  // the file is at temporary_
};

// Makes the entries of a directory durable.
Status sync_folder(const std::filesystem::path& folder);
// Creates a private directory and any missing parents, and syncs each new entry.
Status make_folders(const std::filesystem::path& folder);

}  // namespace kvstore::tools
