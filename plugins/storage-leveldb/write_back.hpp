// Collects the state's writes in memory, and flushes them to LevelDB on a background thread.
//
// A flush writes each changed key once and in key order, which costs LevelDB much less than many
// small batches.  It is atomic, so a crash leaves the state after some flush.  The host applies the
// rest again from its log.  A flush first syncs the value files that it refers to.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>

#include <kvstore/abi/state.h>
#include <kvstore/sdk/state_table.hpp>

#include "layers.hpp"
#include "pending_write.hpp"

namespace kvstore::storage_leveldb {

// Concurrency: write() and attach() on one thread; everything else on any thread.
// Errors: throws sdk::Error.  A failed flush sets the latch.
// Lifecycle: attach() comes first.  All returned layers must be destroyed before this object.
class WriteBack {
 public:
  // A buffer is flushed when it has this many range deletions, because reads check each of them.
  // While the previous flush runs, it takes more.  A compaction of the history consists of many,
  // and the writer would otherwise wait until LevelDB has deleted their keys.
  static constexpr size_t kRangesMax = 128;
  static constexpr size_t kRangesDuringFlushMax = 16 * kRangesMax;
  // Views may keep flushed buffers in memory up to the larger of these two limits.
  static constexpr uint64_t kPinnedBuffersMax = 16;
  static constexpr uint64_t kPinnedBytesMin = 32u << 20;

  // A buffer is flushed at half the size of a memtable.  That is at most `buffer_bytes`.
  WriteBack(uint64_t buffer_bytes, uint64_t cache_bytes, sdk::FailureLatch* latch);
  // Syncs the remaining writes, unless the disk is full or the latch is set.
  ~WriteBack();

  // Continues with the content of another database.  Drops the writes in the active buffer.
  // `values` must live as long as `db`.
  void attach(std::shared_ptr<Database> db, ValueWriter* values, const kvs_log_id& applied,
              std::string meta);
  // Waits for the disk only to write large values, or if both buffers are full.
  void write(const sdk::Batch& batch);
  // Allows value files.
  void upgrade() { is_upgraded_ = true; }
  bool is_upgraded() const { return is_upgraded_; }
  // These read the newest state for the writer.
  kvs_status get_many(uint32_t table, std::span<const kvs_slice> keys, sdk::FoundSink out);
  kvs_status get_heads(uint32_t table, std::span<const kvs_slice> keys, sdk::HeadSink out);
  // Makes a write that changes where values are stored, but no content.  Does nothing if `db` has
  // been replaced.
  void maintain(const Database* db, const std::function<void(PendingWrite&)>& change);
  // Makes all earlier writes durable, and returns their applied mark.
  kvs_log_id sync();

  Layers current() const;
  // Like current(), for a reader that may keep the result.  Throws BUSY if other such readers keep
  // too much memory, except on the writer's thread.
  Layers view() const;
  // The size of the values that write() has put into value files.
  uint64_t added_bytes() const { return added_bytes_; }
  // See kvs_disk_space.
  uint64_t disk_bytes_needed() const;

 private:
  static bool is_full(const Layers& layers);
  template <typename Change>
  void commit(const sdk::Batch* batch, const Change& change);
  ChangeBuffer::Value read_for_writer(const Layers& layers, uint32_t table, std::string_view key);
  void flush();
  void rotate();
  void wait_for_flush(std::unique_lock<std::mutex>& lock, uint64_t sequence);
  void run();
  void store(Layers layers, const Written& obsolete);

  const uint64_t pinned_bytes_max_;
  sdk::FailureLatch* const latch_;
  std::atomic<uint64_t> pinned_bytes_{0};  // of the buffers that only views keep

  std::mutex writing_;  // held while the active buffer is changed or replaced; precedes mutex_
  ValueWriter* values_ = nullptr;  // guarded by writing_
  WriterCache cache_;              // guarded by writing_
  Written obsolete_;               // of the active buffer; guarded by writing_
  std::atomic<uint64_t> added_bytes_{0};
  std::atomic<bool> is_upgraded_{false};
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  Layers layers_;
  std::optional<Layers> queued_;  // its active buffer is to be flushed
  Written queued_obsolete_;
  uint64_t rotated_ = 0;  // the last batch that is not in the active buffer
  uint64_t flushed_ = 0;  // the last batch in the database
  uint64_t active_bytes_ = 0;
  uint64_t flushing_bytes_ = 0;
  std::thread::id writer_;
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace kvstore::storage_leveldb
