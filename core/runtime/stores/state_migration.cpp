#include "runtime/stores/state_migration.hpp"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/log.hpp"
#include "migration/format1.hpp"
#include "runtime/stores/recovery.hpp"
#include "runtime/stores/restore_pairs.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr size_t kMigrationBatchBytes = 1 << 20;

Result<bool> needs_migration(plugin::StateStore* state) {
  Result<std::unique_ptr<kv::View>> view = state->open_view();
  return view ? migration::has_format1(**view) : view.status();
}

// Stages the converted state, and returns its applied mark.
Result<kv::AppliedMark> stage_converted(plugin::StateStore* state, plugin::Restore* restore,
                                        StagePairs stage) {
  Result<std::unique_ptr<kv::View>> view = state->open_view();
  if (!view) return view.status();
  std::vector<kv::WriteOp> batch;
  size_t batch_bytes = 0;
  const auto flush = [&] {
    std::vector<wire::SnapshotPair> pairs;
    for (const kv::WriteOp& op : batch) pairs.push_back({op.table, op.key, op.value});
    std::ranges::stable_sort(pairs, {}, &wire::SnapshotPair::table);  // one call for each table
    Status staged = stage(restore, pairs);
    batch.clear();
    batch_bytes = 0;
    return staged;
  };
  Status status =
      migration::convert_format1(**view, [&](uint32_t table, std::string key, std::string value) {
        batch_bytes += key.size() + value.size();
        batch.push_back({kv::WriteOp::Kind::kPut, table, std::move(key), std::move(value)});
        return batch_bytes < kMigrationBatchBytes ? Status() : flush();
      });
  if (status.ok()) status = flush();
  return status.ok() ? (*view)->applied() : status;
}

// A member that is behind must get a snapshot instead of these entries. By applying them, it would
// link its keys to versions that this member has compacted, and their hashes would differ.
Status drop_applied_entries(plugin::LogStore* log, plugin::StateStore* state) {
  const Result<raft::Restored> restored = recover(log, state, /*cache_bytes=*/0);
  if (!restored) return restored.status();
  const raft::LogId applied = restored->applied;
  if (Status s = state->sync().status(); !s.ok()) return s;
  if (Status s = log->compact({applied.term.value, applied.index.value}); !s.ok()) return s;
  return log->write(KVS_LOG_SYNC, {}, 0, {});
}

}  // namespace

Status migrate_state(plugin::StateStore* state, StagePairs stage) {
  const Result<bool> is_old = needs_migration(state);
  if (!is_old || !*is_old) return is_old.status();
  KVS_LOG(kInfo, "migration", "converting the state from data format 1");
  Result<plugin::Restore> restore = state->restore();
  const Result<kv::AppliedMark> mark =
      restore ? stage_converted(state, &*restore, stage) : restore.status();
  const Status status = mark ? restore->commit(*mark) : mark.status();
  if (!status.ok()) {
    const char* remedy = status.code() == Code::kNoSpace
                             ? "; no data is lost: make room for a second copy and start again"
                             : "";
    return {status.code(),
            "cannot convert the state from data format 1: " + status.message() + remedy};
  }
  KVS_LOG(kInfo, "migration", "converted the state: index={}", mark->index);
  return Status();
}

Status migrate_state(plugin::StateStore* state) {
  return migrate_state(state, [](auto* restore, auto pairs) { return put_pairs(restore, pairs); });
}

Status migrate_stores(plugin::LogStore* log, plugin::StateStore* state) {
  const Result<bool> is_old = needs_migration(state);
  if (!is_old || !*is_old) return is_old.status();
  if (Status s = drop_applied_entries(log, state); !s.ok()) return s;
  return migrate_state(state);
}

}  // namespace kvstore::node::runtime
