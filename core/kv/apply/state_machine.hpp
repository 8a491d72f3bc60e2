// The replicated state machine.  Applies committed entries to the store atomically and returns
// their results.
//
// It is deterministic: the same entries produce the same state and results on every node,
// regardless of storage engine and batching.
// Concurrency: [apply-thread], except where noted.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/shared_value.hpp"
#include "kv/apply/leases.hpp"
#include "kv/apply/progress.hpp"
#include "kv/auth/rules.hpp"
#include "kv/limits.hpp"
#include "kv/records/catalog_record.hpp"
#include "kv/store.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

class KeyObserver;
struct MirrorState;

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

  // `observer` must outlive this object.  [apply-thread]
  void observe_keys(KeyObserver* observer);

  // Call before a snapshot install replaces the store's content, and reload() afterwards.
  void begin_replace();
  // Reloads the in-memory state after a snapshot install has replaced the store's content.
  Status reload();

  // Returns the leases created, changed or removed since the last call.  Returns all leases on the
  // first call and after reload().  [apply-thread]
  LeaseChanges take_lease_changes();

  // As of the last successful apply() or reload().
  const Progress& progress() const { return progress_; }
  const CatalogRecordPtr& catalog() const;
  const std::shared_ptr<const MirrorState>& mirror() const;
  // The size of the largest upload that may become a base.
  uint64_t base_bytes() const;

  // The following are [any-thread].
  uint64_t revision() const { return revision_.load(std::memory_order_acquire); }
  uint64_t applied_index() const { return applied_index_.load(std::memory_order_acquire); }
  // The oldest readable revision.
  uint64_t compacted_revision() const {
    return compacted_revision_.load(std::memory_order_acquire);
  }
  // The oldest revision at which a watch can start: the compacted revision or the next one.
  uint64_t oldest_watchable() const { return oldest_watchable_.load(std::memory_order_acquire); }
  // The feature level of the cluster; never decreases.
  uint32_t feature_level() const { return feature_level_.load(std::memory_order_acquire); }
  // Returns true if the cluster has ever had another keyspace.  Published before the applied index.
  bool has_catalog() const { return has_catalog_.load(); }
  // mirror(), or null if the store has never had another role.  Published before the applied index.
  std::shared_ptr<const MirrorState> role() const {
    return has_role_.load() ? role_.load() : nullptr;
  }

  // The access rules; never null.  A change is published before anything that follows it in the log
  // is written, and so before the applied index and the revision.
  auth::RulesPtr rules() const { return rules_.load(); }
  // The stamp of rules(), which is cheaper to read.  It never decreases, and is published after
  // the rules.
  uint64_t rules_stamp() const { return rules_stamp_.load(); }
  // Makes *rules, which may be null, at least as new as the data in `view`.  This also holds during
  // a snapshot install, when the store is ahead of rules().
  Status refresh_rules(View* view, auth::RulesPtr* rules) const;

  ~StateMachine();

 private:
  struct Impl;
  StateMachine(Store* store, uint32_t feature_level_max, const Limits& limits);
  void publish();

  std::unique_ptr<Impl> impl_;
  Progress progress_;
  std::atomic<uint64_t> revision_{0};
  std::atomic<uint64_t> applied_index_{0};
  std::atomic<uint64_t> compacted_revision_{0};
  std::atomic<uint64_t> oldest_watchable_{1};
  std::atomic<uint32_t> feature_level_{kFeatureLevelMin};
  SharedValue<auth::Rules> rules_;
  std::atomic<uint64_t> rules_stamp_{0};
  SharedValue<MirrorState> role_;
  std::atomic<bool> has_role_{false};
  std::atomic<bool> has_catalog_{false};
  std::atomic<bool> replacing_{false};
};

}  // namespace kvstore::kv
