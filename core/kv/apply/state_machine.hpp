// The replicated state machine.  Applies committed entries to the store atomically and returns
// their results.
//
// It is deterministic: the same entries produce the same state and results on every node,
// regardless of storage engine and batching.
// Concurrency: [apply-thread], except that revision() and applied_index() are [any-thread].
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "kv/apply/leases.hpp"
#include "kv/limits.hpp"
#include "kv/store.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

struct LogEntry {
  enum class Kind : uint8_t { kNoop, kCommand, kConfiguration };
  uint64_t term = 0;
  uint64_t index = 0;
  Kind kind = Kind::kNoop;
  Bytes data;  // an encoded command, or the encoded configuration (stored as AppliedMark::meta)
};

class StateMachine {
 public:
  // Loads the in-memory state (revision, newest leader time, open uploads) from the store.
  // INCOMPATIBLE when the state has a feature level above `feature_level_max`, the highest that
  // this build supports.
  static Result<std::unique_ptr<StateMachine>> open(Store* store, uint32_t feature_level_max,
                                                    const Limits& limits = {});

  // Applies entries that directly follow applied_index().  *results gets one element per entry,
  // including entries that are not commands.
  // An error means that the store failed, or that an entry has an unknown format or kind or an
  // unsupported feature level.  The node must then stop, and only the store's own guarantees hold.
  Status apply(std::span<const LogEntry> entries, std::vector<CommandResult>* results);

  // Reloads the in-memory state after a snapshot install has replaced the store's content.
  Status reload();

  // Returns the leases created, changed or removed since the last call.  Returns all leases on the
  // first call and after reload().  [apply-thread]
  LeaseChanges take_lease_changes();

  uint64_t revision() const { return revision_.load(std::memory_order_acquire); }
  uint64_t applied_index() const { return applied_index_.load(std::memory_order_acquire); }
  // Leader time of the newest command applied; never decreases.
  uint64_t newest_time_ms() const { return newest_time_ms_.load(std::memory_order_acquire); }
  // The oldest readable revision.  Changes after it are available.
  uint64_t compacted_revision() const {
    return compacted_revision_.load(std::memory_order_acquire);
  }
  // No change before this revision is stored.  A Compact is due while it is at or below
  // compacted_revision().
  uint64_t oldest_change() const { return oldest_change_.load(std::memory_order_acquire); }
  // Approximate size of the history.
  uint64_t history_bytes() const { return history_bytes_.load(std::memory_order_acquire); }
  // Uploads not referenced by a value yet, and the oldest of their times (0: none).  They determine
  // whether a sweep is due.
  uint64_t open_uploads() const { return open_uploads_.load(std::memory_order_acquire); }
  uint64_t oldest_upload_ms() const { return oldest_upload_ms_.load(std::memory_order_acquire); }
  // Number of results stored for request deduplication.
  uint64_t request_records() const { return request_records_.load(std::memory_order_acquire); }
  // The feature level of the cluster; never decreases.
  uint32_t feature_level() const { return feature_level_.load(std::memory_order_acquire); }

  ~StateMachine();

 private:
  struct Impl;
  StateMachine(Store* store, uint32_t feature_level_max, const Limits& limits);
  void publish();

  std::unique_ptr<Impl> impl_;
  std::atomic<uint64_t> revision_{0};
  std::atomic<uint64_t> applied_index_{0};
  std::atomic<uint64_t> newest_time_ms_{0};
  std::atomic<uint64_t> compacted_revision_{0};
  std::atomic<uint64_t> oldest_change_{1};
  std::atomic<uint64_t> history_bytes_{0};
  std::atomic<uint64_t> open_uploads_{0};
  std::atomic<uint64_t> oldest_upload_ms_{0};
  std::atomic<uint64_t> request_records_{0};
  std::atomic<uint32_t> feature_level_{kFeatureLevelMin};
};

}  // namespace kvstore::kv
