// A snapshot of etcd 3.4 to 3.7, or the database of a stopped member.
//
// Errors in this folder: CORRUPT for a damaged file, UNSUPPORTED for content that kvstore cannot
// represent, and those of the file system.  Messages do not name the file.  They may quote bytes
// from it, so escape them for a terminal.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "common/scratch_file.hpp"
#include "etcd/bolt.hpp"

namespace kvstore::etcd {

// Returns `path` if it is a bbolt file, or its member/snap/db if it is a data directory of etcd.
std::optional<std::string> find_file(const std::string& path);

// Holds a shared lock on the file, so that etcd cannot change it.
class File {
 public:
  // Checks the meta pages, the storage version and a snapshot's SHA-256.  BUSY if etcd is using
  // the file.  Duplicates `fd`, which must be a regular file.
  static Result<File> open(int fd);

  // False for a member's database, which has no checksum of its data.
  bool is_snapshot() const { return is_snapshot_; }
  uint64_t bytes() const { return bytes_; }
  const Bolt& bolt() const { return bolt_; }
  // Returns the position in etcd's log, or 0 if the file has none.
  Result<uint64_t> applied_index() const;

 private:
  File(sdk::Fd fd, Bolt bolt, uint64_t bytes, bool is_snapshot)
      : fd_(std::move(fd)), bolt_(std::move(bolt)), bytes_(bytes), is_snapshot_(is_snapshot) {}

  sdk::Fd fd_;
  Bolt bolt_;
  uint64_t bytes_;
  bool is_snapshot_;
};

}  // namespace kvstore::etcd
