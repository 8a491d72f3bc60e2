// The file OPEN beside the log's database: it is there while the log is open, and says what the log
// held when it was last synced.
//
// After a crash SQLite takes a write-ahead file that is missing for one that was empty, and a
// damaged place in it for its end.  The log would be shorter without a word, and the node could
// vote twice.  A damaged page of the database can do the same, so a close renames OPEN to CLOSED.
#pragma once

#include <optional>
#include <string>

#include <kvstore/abi/log.h>
#include <kvstore/sdk/file.hpp>

namespace kvstore::storage_sqlite {

// The last entry, and term and vote of the hard state.
struct Held {
  kvs_log_id last{};
  uint64_t term = 0;
  uint64_t voted_for = 0;

  // True if a log can get from `older` to this state without a truncation.
  bool covers(const Held& older) const;
};

// Lifecycle: the file goes with the object, unless it was found and begin() has not succeeded.
// Concurrency: the log's writer only.
class OpenMark {
 public:
  // The database is `name` in `dir`.  Throws CORRUPT when the log was not closed and its
  // write-ahead file is missing, or when the file OPEN is damaged.
  OpenMark(std::string dir, const std::string& name);
  OpenMark(const OpenMark&) = delete;
  OpenMark& operator=(const OpenMark&) = delete;
  ~OpenMark();

  // The log was opened with `found`.  Throws CORRUPT when that is less than what was synced.
  void begin(const Held& found);
  // Call it before a write that leaves `next`: the record must not name what the write may delete.
  void before(const Held& next);
  // `now` is durable.  This record is not synced, which would double the cost of each write: after
  // a power cut it may be an older one, and that is true as well.
  void synced(const Held& now);

 private:
  void replace(const Held& held);

  const std::string dir_;
  const std::string path_;
  const std::string closed_path_;
  bool stays_ = false;  // the next open must not take the log for closed
  std::optional<Held> found_;
  Held held_;
  sdk::Fd fd_;
};

}  // namespace kvstore::storage_sqlite
