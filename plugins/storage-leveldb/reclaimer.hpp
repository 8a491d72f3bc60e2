// Makes LevelDB discard deleted pairs, which occupy space and slow down scans.
//
// LevelDB discards a deleted pair when it compacts the tables that hold the pair and its tombstone.
// It compacts a level when the level grows too large.  Tombstones are small, so after a large
// deletion the pairs could remain indefinitely.
//
// LevelDB also compacts overlapping tables that lookups repeatedly pass through (a "seek
// compaction").  This class triggers that by reading the deleted ranges until no tables overlap.
// Many small pairs may share one table with their tombstones, so in that case it first writes a
// small overlapping table.
//
// CompactRange() would be simpler, but LevelDB 1.23 crashes if a write fails during that call.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include <leveldb/db.h>
#include <pthread.h>

#include "space_budget.hpp"
#include "write_batch.hpp"

namespace kvstore::storage_leveldb {

// Runs on its own thread.  It reclaims space after many deletions, and after large deletions if the
// database is quiet or the disk is nearly full.
// Lifecycle: must be destroyed before the database.
class Reclaimer {
 public:
  // This many deletions in one range trigger a run, regardless of their size.
  static constexpr uint64_t kDeletionsMax = 50'000;

  // Keeps `space` up to date.  The caller must hold `writes` during each non-empty write.
  // `compactor` is LevelDB's background thread.
  Reclaimer(leveldb::DB* db, SpaceBudget* space, std::mutex* writes, pthread_t compactor);

  // Accounts for a completed write.  [any-thread]
  void on_write(const Written& written);

 private:
  using Clock = std::chrono::steady_clock;

  void run(const std::stop_token& stop);
  std::vector<Written::Range> take_due_ranges(uint64_t stored_bytes);
  void reclaim(const std::vector<Written::Range>& ranges);
  void cover(const Written::Range& range);
  void delete_absent(std::string key);
  void read(const Written::Range& range);
  void read_at(const std::string& key);
  std::string key_at_distance(const std::string& begin, uint64_t bytes) const;
  uint64_t stored(const std::string& begin, const std::string& end) const;
  bool wait(uint64_t ms);

  leveldb::DB* db_;
  SpaceBudget* const space_;
  std::mutex* const writes_;
  const pthread_t compactor_;

  std::mutex mutex_;
  std::condition_variable_any wake_;
  std::stop_token stop_;
  Written written_;              // puts since the open, deletions since the last run
  uint64_t bytes_seen_ = 0;      // written_.put_bytes at the last check
  uint64_t deletions_seen_ = 0;  // likewise
  uint64_t quiet_checks_ = 0;
  bool first_check_ = true;
  Clock::time_point rests_until_;
  std::jthread thread_;  // last, so that it ends before the other members
};

}  // namespace kvstore::storage_leveldb
