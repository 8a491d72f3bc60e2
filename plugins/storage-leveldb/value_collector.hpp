// Returns the space of values that no key refers to any more.
//
// A pass scans all references in one view, and so learns how much of each value file is live.  A
// closed file without live values is removed: a later write can only share a reference that exists.
// If too much garbage remains, the live values of the emptiest files are written again, and the
// next scan finds those files empty.
//
// Counting live bytes with each write would need a lookup for every put and deletion.  And an error
// in a stored count would be permanent, and could remove live data.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <thread>
#include <vector>

#include <kvstore/sdk/failure_latch.hpp>

#include "write_back.hpp"

namespace kvstore::storage_leveldb {

// Runs on its own thread.  A damaged value or a failed write sets the latch.
// Lifecycle: create it after WriteBack::attach(), and destroy it before the WriteBack.
class ValueCollector {
 public:
  ValueCollector(WriteBack* state, sdk::FailureLatch* latch);
  ValueCollector(const ValueCollector&) = delete;
  ValueCollector& operator=(const ValueCollector&) = delete;
  ~ValueCollector();

  // Call before each write.  On a nearly full disk, waits for a pass or for space.  A write that
  // waited inside the WriteBack would block the passes and syncs that can free some.
  void make_room(const sdk::Batch& batch);

  // The size of the live values that were written again.  [any-thread]
  uint64_t moved_bytes() const { return moved_bytes_; }

 private:
  using Clock = std::chrono::steady_clock;
  // The inputs that decide the outcome of a pass.
  struct Conditions {
    const Database* db = nullptr;
    uint64_t sequence = 0;
    bool is_quiet = false;
    bool is_scarce = false;
    bool operator==(const Conditions&) const = default;
  };
  struct Usage {
    uint64_t bytes = 0;
    uint64_t live_bytes = 0;
  };
  using Usages = std::map<uint64_t, Usage>;  // by the number of the file
  struct Pinned {
    std::weak_ptr<ValueFile> file;
    uint64_t number = 0;
    uint64_t newest = 0;  // the highest number at its removal
  };

  void run();
  bool wait(Clock::duration time);
  void close_removed_files();
  uint64_t last_pinned_file() const;
  void maintain(const Database* db, const std::function<void(PendingWrite&)>& change);
  void check(bool is_awaited);
  bool collect(const Conditions& conditions);
  template <typename Visit>
  void scan(const Layers& layers, Visit visit);
  Usages remove_empty_files();
  std::set<uint64_t> choose(const Usages& usages, const Conditions& conditions,
                            bool* lacks_space) const;
  void move_values(const Database* db, const std::set<uint64_t>& files);

  WriteBack& state_;
  sdk::FailureLatch& latch_;

  Conditions collected_;        // of the last pass
  bool is_unfinished_ = false;  // that pass left work
  uint64_t added_bytes_ = 0;    // WriteBack::added_bytes() at the last check
  std::atomic<uint64_t> added_bytes_collected_{0};
  uint64_t quiet_checks_ = 0;
  bool is_dormant_ = false;
  uint64_t live_bytes_ = 0;
  Clock::time_point scan_end_;
  Clock::duration scan_time_{};
  std::vector<std::shared_ptr<ValueFile>> removed_;  // still open in a view
  std::vector<Pinned> pinned_;                       // the same, also while a write may wait
  const Database* pinned_in_ = nullptr;
  std::atomic<uint64_t> moved_bytes_{0};

  std::mutex mutex_;
  std::condition_variable wake_;
  std::atomic<bool> is_awaited_{false};  // the writer waits for a pass
  std::atomic<bool> stopping_{false};
  std::thread thread_;
};

}  // namespace kvstore::storage_leveldb
