// Delivers changes to watchers.  Each watcher receives every change in its range from its start
// revision, exactly once and in order.
//
// New changes are read from the store once.  An index finds the watchers of each key, and they
// share the loaded versions.  A watcher that starts in the past or could not accept a change reads
// the history separately, a bounded amount per step, until it catches up.  Nothing is queued per
// watcher, so a backlog uses no memory.
//
// The live scan and the catch-up scan of a step each read up to kScannedMax changes or
// kScannedBytesMax bytes, and may continue to the end of a revision.  A watcher without credit ends
// with BUSY once its missed changes exceed WatchLimits::lag_bytes_max.
//
// Not thread-safe; uses no clock.  Listeners are called from step(), report_progress(),
// request_progress(), end() and end_all(), and must not call the hub.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "kv/store.hpp"
#include "kv/watch/change_reader.hpp"
#include "kv/watch/watch_index.hpp"

namespace kvstore::kv {

struct WatchOptions {
  Range range;  // must pass validate_range()
  uint64_t from_revision = 1;
  bool with_prev = false;
  bool with_progress = false;
  bool with_origin = false;  // for the listener; the hub always delivers it
  uint64_t credit = 0;       // batches that may be delivered before the first credit()
};

class WatchListener {
 public:
  virtual ~WatchListener() = default;
  // Delivers a batch, which uses one credit.  With it, all changes up to `revision` have been
  // delivered.  If the last change's revision continues in the next batch, `revision` is lower than
  // that one.  The data is valid only during the call.
  virtual void on_changes(std::span<const ChangeView> changes, uint64_t revision) = 0;
  // All changes up to `revision` have been delivered.  Called only if with_progress is set or
  // after request_progress().
  virtual void on_progress(uint64_t revision) = 0;
  // The last call.  COMPACTED: `revision` is the oldest at which a watch can start.
  // BUSY, or the code of end() or end_all(): everything up to `revision` was delivered.
  virtual void on_end(const Status& why, uint64_t revision) = 0;
};

struct WatchLimits {
  // Limits per batch.  A single change may exceed them.  When several watchers are served together,
  // a batch may be up to twice as large.
  uint64_t batch_changes = 256;
  uint64_t batch_bytes = 64 << 10;
  uint64_t lag_bytes_max = 4 << 20;
};

class WatchHub {
 public:
  static constexpr uint64_t kScannedMax = 4096;
  static constexpr uint64_t kScannedBytesMax = 16 << 20;
  // Limit on the total entries in all batches of a step.  Each watcher reads a larger revision
  // separately.
  static constexpr uint64_t kSharedMax = 65'536;

  // The store must outlive the hub.
  explicit WatchHub(Store* store, const WatchLimits& limits = {});
  ~WatchHub();

  // The listener must outlive the watcher, which lives until close().
  Watcher* open(const WatchOptions& options, WatchListener* listener);
  void credit(Watcher* watcher, uint64_t batches);
  void close(Watcher* watcher);
  size_t size() const { return watchers_.size(); }
  // Returns the first revision that the live scan has not read.
  uint64_t live_revision() const { return live_; }
  uint64_t delivered_up_to(const Watcher& watcher) const;

  // Does a bounded amount of work.  `revision` is the latest revision that a new view is guaranteed
  // to include.  Returns true if more work is ready.  Errors come from the store, and the step can
  // be retried.  A watcher that meets damage twice ends with UNREACHABLE.
  Result<bool> step(uint64_t revision);
  void report_progress();
  // Calls on_progress() once, as soon as the watcher has received everything up to `revision`.  One
  // call serves all requests that are pending.  Takes constant time and does not read the store.
  void request_progress(Watcher* watcher, uint64_t revision);
  void end(Watcher* watcher, const Status& why) { end(watcher, why, delivered_up_to(*watcher)); }
  void end_all(const Status& why);

 private:
  // Owns the data that a batch's views point to.
  struct Arena {
    std::deque<std::string> strings;
    std::deque<ItemView> items;
    Bytes keep(Bytes bytes) { return bytes.empty() ? Bytes() : Bytes(strings.emplace_back(bytes)); }
    ChangeView keep(const ChangeView& change);
    void clear();
  };

  Status run_live();
  void skip_live(uint64_t revision);
  Status collect(View& view, ChangePosition at, const Head& head, ChangeLoader* loader);
  void emit(Watcher* watcher, const ChangeView& change, uint64_t bytes);
  void fall_behind(Watcher* watcher, uint64_t revision);
  void split_revision(uint64_t revision);
  void deliver_collected();
  void cut_compacted(uint64_t oldest);
  void serve_request(Watcher* watcher);
  Status run_behind(Watcher* watcher);
  void take_behind(Watcher* watcher, const ChangesResult& read, uint64_t bytes);
  void enqueue(Watcher* watcher);
  void end(Watcher* watcher, const Status& why, uint64_t revision);

  Store* const store_;
  const WatchLimits limits_;
  WatchIndex index_;
  std::vector<std::unique_ptr<Watcher>> watchers_;
  std::deque<Watcher*> behind_;          // watchers with credit and history to read
  std::vector<Watcher*> awaiting_live_;  // their requested progress waits for the live scan
  uint64_t followers_ = 0;               // watchers that have been live
  uint64_t live_ = 0;                    // the next revision for live watchers

  // State of the current step.
  Arena arena_;
  std::vector<ChangeView> changes_;
  std::vector<Watcher*> matched_, touched_, lagging_;
  uint64_t collected_ = 0, collected_bytes_ = 0;
  uint64_t revision_shared_ = 0, revision_changes_ = 0, revision_bytes_ = 0;
  uint64_t split_ = 0;  // the revision that every watcher reads separately
};

}  // namespace kvstore::kv
