// The engine's watches, for coroutine handlers.
//
// A handler receives every change exactly once and in order, however slowly it takes them.  Changes
// that do not fit into a bounded buffer are discarded and later read again from the history.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "rpc/change.hpp"
#include "rpc/engine.hpp"

namespace kvstore::grpc {

// Whole revisions, or a piece of a single revision.  Large values are included.
struct ChangeBatch {
  bool is_partial() const { return !changes.empty() && changes.back().has_more; }

  int64_t id = 0;                   // of the watch
  std::vector<Change> changes;      // empty: a progress report
  uint64_t revision = 0;            // everything up to here has now been delivered
  uint64_t compacted_revision = 0;  // if set, the watch is closed; a new one can start here
};

// The watches of one call.  Wakes the call when poll() has work.  Must not outlive the handler.
//
// Concurrency: runs on the call's event loop.  Await poll() before calling another method.
class SubscriptionSet {
 public:
  // For all watches together.  The watch that poll() is waiting for may exceed it by its credit.
  static constexpr uint64_t kBufferBytesMax = 8 << 20;
  // A flag for open(): leaves large values out of the changes.
  static constexpr uint32_t kWithoutLargeValues = 1u << 31;

  explicit SubscriptionSet(Call& call);
  ~SubscriptionSet();

  // `id` must be unused.  `from_revision` 0 means from now on.  `flags` is a set of KVS_WATCH_*.
  // Throws EngineError: BUSY at limits.watches_max, or INVALID.  poll() reports a compaction.
  void open(int64_t id, const kvs_range& range, uint64_t from_revision, uint32_t flags);
  void close(int64_t id);
  // Asks for a batch, empty if necessary, that reaches the revision that this node has applied.
  void request_progress(int64_t id);

  // Returns the next batch, or nothing if the handler should wait().  The watches take turns, but
  // the pieces of a revision are consecutive.  Throws EngineError, for example at shutdown.
  Task<std::optional<ChangeBatch>> poll();
  // Returns the watch for which poll() has thrown.  After close(), the others can continue.
  int64_t failed_id() const { return polled_id_; }

  // Withholds the changes after `revision`, which this node must have applied, until
  // lift_barrier().  Do not open watches in between.
  void set_barrier(uint64_t revision);
  // Returns true once poll() has delivered everything up to the barrier.
  bool has_reached_barrier() const { return before_barrier_.empty(); }
  void lift_barrier();

 private:
  struct Entry;
  static constexpr uint64_t kNoBarrier = UINT64_MAX;

  void on_events(Entry* entry, kvs_status status, std::span<const kvs_event> events,
                 uint64_t revision);
  void connect(Entry* entry, uint64_t from_revision);
  void reconnect(Entry* entry);
  Entry* next_ready();
  std::optional<ChangeBatch> serve(Entry* entry);
  Task<bool> load_large_values(Entry* entry, ChangeBatch* batch);
  void check_barrier(Entry* entry);

  // These need the lock.
  bool has_room(uint64_t bytes) const;
  void store(Entry* entry, std::span<const kvs_event> events, uint64_t revision);
  std::vector<Change> take(Entry* entry, size_t count);
  void rewind(Entry* entry, uint64_t revision);

  Call& call_;
  std::map<int64_t, std::unique_ptr<Entry>> entries_;
  int64_t last_served_ = INT64_MAX;
  int64_t polled_id_ = 0;
  uint64_t barrier_ = kNoBarrier;
  std::set<int64_t> before_barrier_, withheld_;

  std::mutex mutex_;  // guards the following; never held during a call to the engine
  std::set<int64_t> ready_;
  Entry* awaited_ = nullptr;  // must be served next: it was reopened or is within a revision
  uint64_t buffered_bytes_ = 0;
};

}  // namespace kvstore::grpc
