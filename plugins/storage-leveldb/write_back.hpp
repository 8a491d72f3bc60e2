// Collects the state's writes in memory, and flushes them to LevelDB on a background thread.
//
// A flush writes each changed key once and in key order, which costs LevelDB much less than many
// small batches.  It is atomic, so a crash leaves the state after some flush.  The host applies the
// rest again from its log.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>

#include <kvstore/abi/state.h>
#include <kvstore/sdk/state_table.hpp>

#include "layers.hpp"

namespace kvstore::storage_leveldb {

// Concurrency: write() and attach() on one thread; everything else on any thread.
// Errors: throws sdk::Error.  A failed flush sets the latch.
// Lifecycle: attach() comes first.  All returned layers must be destroyed before this object.
class WriteBack {
 public:
  // A buffer is flushed when it has this many range deletions, because reads check each of them.
  static constexpr size_t kRangesMax = 128;
  // Views may keep flushed buffers in memory up to the larger of these two limits.
  static constexpr uint64_t kPinnedBuffersMax = 32;
  static constexpr uint64_t kPinnedBytesMin = 256u << 20;

  // A buffer is flushed at half the size of a memtable.  That is at most `buffer_bytes`.
  WriteBack(uint64_t buffer_bytes, sdk::FailureLatch* latch);
  // Syncs the remaining writes, unless the disk is full or the latch is set.
  ~WriteBack();

  // Continues with the content of another database.  Drops the writes in the active buffer.
  void attach(std::shared_ptr<Database> db, const kvs_log_id& applied, std::string meta);
  // Waits only if both buffers are full.
  void write(const sdk::Batch& batch);
  // Makes all earlier writes durable, and returns their applied mark.
  kvs_log_id sync();

  Layers current() const;
  // Like current(), for a reader that may keep the result.  Throws BUSY if other such readers keep
  // too much memory, except on the writer's thread.
  Layers view() const;
  // See kvs_disk_space.
  uint64_t disk_bytes_needed() const;

 private:
  static bool is_full(const Layers& layers);
  void flush();
  void rotate();
  void wait_for_flush(std::unique_lock<std::mutex>& lock, uint64_t sequence);
  void run();
  void store(Layers layers);

  const uint64_t pinned_bytes_max_;
  sdk::FailureLatch* const latch_;
  std::atomic<uint64_t> pinned_bytes_{0};  // of the buffers that only views keep

  std::mutex writing_;  // held while the active buffer is changed or replaced; precedes mutex_
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  Layers layers_;
  std::optional<Layers> queued_;  // its active buffer is to be flushed
  uint64_t rotated_ = 0;          // the last batch that is not in the active buffer
  uint64_t flushed_ = 0;          // the last batch in the database
  uint64_t active_bytes_ = 0;
  uint64_t flushing_bytes_ = 0;
  std::thread::id writer_;
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace kvstore::storage_leveldb
