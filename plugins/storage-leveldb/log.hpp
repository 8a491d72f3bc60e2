// kvstore.log/1 on one LevelDB database.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <string>

#include <kvstore/sdk/log_table.hpp>

#include "database.hpp"
#include "log_format.hpp"

namespace kvstore::storage_leveldb {

// Each write is one atomic LevelDB batch.  Its hard state, truncation and entries survive a crash
// together or not at all, and batches survive in order.
//
// Lifecycle: one object per open instance.
// Concurrency: write(), compact() and reset() on one thread; the other functions on any thread.
// Readers use a LevelDB snapshot, so they never see a partial change.
// Errors: throws sdk::Error.  sdk::log_table() applies the failure latch.
class Log {
 public:
  explicit Log(const sdk::StorageOptions& options);

  void write(const kvs_log_write& w);
  void compact(const kvs_log_id& upto);
  void reset(const kvs_log_id& base);

  sdk::LogState state() const;
  kvs_status read(uint64_t first, sdk::EntrySink& out);
  // Returns COMPACTED below the base, and END above the last entry.
  kvs_status term(uint64_t index, uint64_t* term);
  std::string stats();
  bool scrub_step() { return db_->scrub_step(); }
  void check_files() const { db_->check_files(); }
  uint64_t disk_bytes_needed() const noexcept { return db_->space().needed_bytes(0); }

 private:
  // Obsolete entries begin..end of one epoch that have not been deleted yet.
  struct Garbage {
    uint32_t epoch;
    uint64_t begin;
    uint64_t end;
  };

  void create_or_recover(bool create);
  void recover_tail();
  void recover_garbage();
  Base base_at(const Snapshot& snapshot);
  kvs_status term_from_database(uint64_t index, uint64_t* term);
  // Adds at most count_max deletions to the batch and returns how many.
  uint64_t sweep(uint64_t count_max, WriteBatch* batch) const;
  void swept(uint64_t count);
  void publish(const kvs_hard_state& hard, const Base& base, const kvs_log_id& last);

  std::unique_ptr<Database> db_;
  sdk::FailureLatch& latch_;

  // Shared with readers.  Only the writer changes these members.
  mutable std::mutex mutex_;
  kvs_hard_state hard_{};
  Base base_;
  kvs_log_id last_{};

  // Used only by the writer.
  std::deque<Garbage> garbage_;
  WriteBatch batch_;
  std::string scratch_;
};

}  // namespace kvstore::storage_leveldb
