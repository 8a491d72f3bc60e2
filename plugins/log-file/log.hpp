// Implements kvstore.log/1 with segment files.  README.md describes the format.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include <kvstore/sdk/garbage_share.hpp>
#include <kvstore/sdk/log_table.hpp>

#include "contents.hpp"
#include "segment.hpp"
#include "synced_mark.hpp"

namespace kvstore::log_file {

// Lifecycle: one object per open instance.
// Concurrency: write(), compact() and reset() on one thread; the other functions on any thread.
// Errors: sdk::Error.
class Log {
 public:
  static constexpr bool kSharesSyncs = true;

  explicit Log(const sdk::StorageOptions& options);
  ~Log();

  void write(const kvs_log_write& w);
  void compact(const kvs_log_id& upto);
  void reset(const kvs_log_id& base);

  sdk::LogState state() const;
  kvs_status read(uint64_t first, sdk::EntrySink& out) const;
  kvs_status term(uint64_t index, uint64_t* term) const;
  std::string stats() const;
  void check_files() const;

 private:
  void recover();
  std::vector<uint32_t> open_segments();
  uint64_t replay(std::string* damage);
  uint64_t tail_end() const { return tail_begin_ + tail_.size(); }
  Segment& active() { return *segments_.back(); }
  void make_room(uint64_t records_bytes);
  void add(RecordHeader record, std::string_view data);
  void flush();
  void preallocate();
  void begin_segment();
  void move_base(RecordKind kind, const kvs_log_id& base);
  void remove_dead_segments();
  void free_in_background(std::vector<std::shared_ptr<Segment>> removed);

  const std::string path_;
  const uint64_t segment_bytes_;
  const bool salvages_;
  sdk::FailureLatch& latch_;
  sdk::GarbageShare garbage_share_;
  uint64_t log_id_ = 0;
  SyncedMark synced_;
  uint64_t average_frame_bytes_ = 0;  // only the writer uses it
  std::jthread freeing_;              // replacing it makes it hurry, and waits for it

  // Changed by the writer only, under the mutex.
  mutable std::mutex mutex_;
  Contents contents_;
  std::deque<std::shared_ptr<Segment>> segments_;  // with consecutive numbers; the last is active
  // The tail of the active segment: its last partial block, followed by the open (unwritten) frame.
  BlockBuffer tail_;
  uint64_t tail_begin_ = 0;
  uint64_t frame_ = 0;  // offset of the open frame, or 0 if there is none
};

}  // namespace kvstore::log_file
