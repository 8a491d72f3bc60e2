// The OPEN file exists while the log is open.  It records the state of the log at the last sync.
//
// After a crash, SQLite treats a missing write-ahead file as empty, and damage in it as its end.
// Without this record the log would silently lose data, and the node could vote twice.  A damaged
// page of the database can do the same, so a close renames OPEN to CLOSED.
#pragma once

#include <optional>
#include <string>

#include <kvstore/abi/log.h>
#include <kvstore/sdk/file.hpp>

namespace kvstore::storage_sqlite {

// The last entry of a log, with the current term and vote.
struct Held {
  kvs_log_id last{};
  uint64_t term = 0;
  uint64_t voted_for = 0;

  // True if a log can get from `older` to this state without a truncation.
  bool covers(const Held& older) const;
};

// Lifecycle: the destructor renames the file to CLOSED, unless it was left by a crash and
// begin() has not succeeded.
// Concurrency: used only by the log's writer.
class OpenMark {
 public:
  // The database is `name` in `dir`.  Throws CORRUPT when the log was not closed and its
  // write-ahead file is missing, or when the file OPEN is damaged.
  OpenMark(std::string dir, const std::string& name);
  OpenMark(const OpenMark&) = delete;
  OpenMark& operator=(const OpenMark&) = delete;
  ~OpenMark();

  // Checks the recovered state `found`.  Throws CORRUPT if it is older than the recorded state.
  void begin(const Held& found);
  // Call this before a write that results in `next`.  It lowers the record if necessary, so that
  // the record covers nothing that the write may delete.
  void before(const Held& next);
  // Records that `now` is durable.  The file is not synced, because that would double the cost of
  // each write.  After a power failure it may hold an older state, which is still a valid lower
  // bound.
  void synced(const Held& now);

 private:
  void replace(const Held& held);

  const std::string dir_;
  const std::string path_;
  const std::string closed_path_;
  bool keep_file_ = false;  // keep the file, so that the next open also detects the damage
  std::optional<Held> found_;
  Held held_;
  sdk::Fd fd_;
};

}  // namespace kvstore::storage_sqlite
