// Estimates the disk space that a database still needs, and limits it as the disk fills.
//
// LevelDB accepts writes long before it has the space for them. It keeps two memtables, and a
// compaction writes all of its output before it removes any input. While a compaction waits for
// space, no memtable is stored, so not even a deletion can proceed.
//
// The largest compaction merges level 0, which has up to 12 memtables, into level 1. Smaller
// memtables therefore bound it, at the price of more rewriting.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>

#include <kvstore/sdk/garbage_share.hpp>

#include <leveldb/cache.h>
#include <leveldb/db.h>

#include "options.hpp"

namespace kvstore::storage_leveldb {

// Concurrency: thread-safe. Only measure() can block.
class SpaceBudget {
 public:
  SpaceBudget(leveldb::DB* db, const leveldb::Cache* cache, std::string dir,
              const Options& options);

  // Updates the values below. Call it after writes, and periodically to notice compactions.
  void measure();

  uint64_t free_bytes() const { return free_bytes_; }
  // The garbage that the tables may keep however small they are.  The value files may keep as much.
  uint64_t ignored_garbage_bytes() const { return garbage_share_.bytes_max(free_bytes_); }
  // The size at which a memtable should be stored: write_buffer_bytes, or less on a full disk.
  uint64_t memtable_bytes_max() const;
  // The space for the memtables, for `buffered` further bytes, and for the largest compaction.
  uint64_t needed_bytes(uint64_t buffered) const;

 private:
  leveldb::DB* const db_;
  const leveldb::Cache* const cache_;
  const std::string dir_;
  const Options options_;
  sdk::GarbageShare garbage_share_;

  std::atomic<uint64_t> free_bytes_{0};
  std::atomic<uint64_t> memtable_bytes_{0};
  std::atomic<uint64_t> upper_bytes_{0};  // of levels 0 and 1
  std::atomic<uint64_t> table_bytes_{0};  // of all levels
};

}  // namespace kvstore::storage_leveldb
