// Syncs the state to disk, and compacts the log that the durable state covers.
//
// A node restarts from the state plugin's durable state. Syncing that state therefore is the
// snapshot, and the log entries that it covers are no longer needed for a restart.
#pragma once

#include <cstdint>
#include <vector>

#include "node/context.hpp"
#include "node/maintenance/compaction.hpp"
#include "node/requests/disk_reserve.hpp"
#include "node/requests/held_calls.hpp"

namespace kvstore::node {

class LogCompactor {
 public:
  LogCompactor(Context& ctx, CompactionPolicy& policy, const DiskReserve& reserve, HeldCalls& held);

  // The verb admin.snapshot: syncs and compacts immediately.
  void snapshot(ControlPtr control);

  // Call both on each tick.
  void maybe_sync_state(uint64_t now_ms);
  void maybe_compact_log(uint64_t now_ms);
  // Starts a sync, unless one is running.
  void sync_state(uint64_t now_ms);

  // Syncs the state, and then drops the entries that are applied now, even if a peer needs them.
  void drop_applied();

  void on_appended(const std::vector<raft::Entry>& entries);
  void on_applied() { unsynced_bytes_ += ctx_.applied().bytes; }
  void on_state_synced(raft::LogId durable);
  void on_snapshot_installed(raft::LogId last);
  raft::LogId state_durable() const { return state_durable_; }
  // True if the disk is nearly full, and the log should not grow before its next compaction. A
  // follower that lags would otherwise need space for all that it has missed, in both stores.
  bool is_full() const;

 private:
  // An admin.snapshot request: its number in held_, and the state that must become durable.
  struct SnapshotCall {
    uint64_t number = 0;
    raft::LogId at;
    uint64_t revision = 0;
  };

  void compact_log(bool keep_tail);
  raft::Index follow_peers();
  void settle_snapshot_calls();

  Context& ctx_;
  CompactionPolicy& policy_;
  const DiskReserve& reserve_;
  HeldCalls& held_;

  raft::LogId state_durable_;
  raft::Index synced_index_;  // applied when the last sync started
  raft::Index unwanted_;      // see drop_applied()
  bool sync_running_ = false;
  uint64_t last_sync_ms_ = 0;
  uint64_t unsynced_bytes_ = 0;
  uint64_t compacted_ms_ = 0;  // when the log was last compacted as far as possible
  std::vector<SnapshotCall> snapshot_calls_;
};

}  // namespace kvstore::node
