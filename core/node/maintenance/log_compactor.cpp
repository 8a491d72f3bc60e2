#include "node/maintenance/log_compactor.hpp"

#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>

#include "node/arguments.hpp"

namespace kvstore::node {

using nlohmann::ordered_json;

LogCompactor::LogCompactor(Context& ctx, CompactionPolicy& policy, const DiskReserve& reserve,
                           HeldCalls& held)
    : ctx_(ctx), policy_(policy), reserve_(reserve), held_(held) {
  // The recovered state may exist only in the page cache. It is known to be durable only up to the
  // log's base. The first tick requests a sync; until that finishes, the log keeps the rest.
  state_durable_ = ctx.raft().log().base();
  synced_index_ = state_durable_.index;
  unsynced_bytes_ = ctx.options().sync_bytes;
  last_sync_ms_ = ctx.now_ms();
}

// Only committed entries can be compacted. Without any, waiting would not end.
bool LogCompactor::is_full() const {
  return reserve_.space_low() && ctx_.raft().commit_index() > state_durable_.index &&
         policy_.bytes_after(state_durable_.index) >= reserve_.backlog_bytes_max();
}

void LogCompactor::maybe_sync_state(uint64_t now_ms) {
  bool due = now_ms - last_sync_ms_ >= ctx_.options().sync_interval_ms ||
             unsynced_bytes_ >= ctx_.options().sync_bytes ||
             (is_full() && ctx_.applied().index >= ctx_.raft().commit_index());
  // A storage engine frees space when it syncs, which may become possible without a new write.
  if (due && (reserve_.space_low() || ctx_.applied().index > synced_index_)) sync_state(now_ms);
}

void LogCompactor::sync_state(uint64_t now_ms) {
  // Without its files, a store would fail, and could no longer be read.
  if (sync_running_ || !ctx_.integrity().lost_files.empty()) return;
  sync_running_ = true;
  last_sync_ms_ = now_ms;
  unsynced_bytes_ = 0;
  synced_index_ = ctx_.applied().index;
  ctx_.ports().state->sync();
}

void LogCompactor::drop_applied() {
  unwanted_ = ctx_.raft().commit_index();
  sync_state(ctx_.now_ms());
}

void LogCompactor::on_appended(const std::vector<raft::Entry>& entries) {
  if (entries.empty()) return;
  uint64_t bytes = 0;
  for (const raft::Entry& entry : entries) bytes += entry_bytes(entry);
  policy_.on_appended(entries.back().id.index, bytes);
}

void LogCompactor::on_state_synced(raft::LogId durable) {
  sync_running_ = false;
  state_durable_ = std::max(state_durable_, durable);
  compact_log(!reserve_.space_low());
  settle_snapshot_calls();
}

void LogCompactor::on_snapshot_installed(raft::LogId last) {
  state_durable_ = last;
  synced_index_ = last.index;
  settle_snapshot_calls();
}

void LogCompactor::maybe_compact_log(uint64_t now_ms) {
  if (now_ms - compacted_ms_ >= ctx_.options().sync_interval_ms) compact_log(!reserve_.space_low());
}

// Runs after each state sync. Also runs periodically, because the entries that peers need change.
void LogCompactor::compact_log(bool keep_tail) {
  compacted_ms_ = ctx_.now_ms();
  if (ctx_.installing()) return;  // the log is about to be replaced
  if (!ctx_.integrity().lost_files.empty()) return;
  // The sync report can arrive before the applied report for the same entries. Also, entries can be
  // applied before they are on the local disk, if a quorum of other nodes has them.
  raft::Index droppable =
      std::min({state_durable_.index, ctx_.raft().applied_index(), ctx_.raft().durable_index()});
  const raft::Index slowest = follow_peers();
  raft::Index upto = policy_.upto(ctx_.raft().log(), droppable, slowest, ctx_.now_ms(), keep_tail);
  const uint64_t data_bytes = ctx_.applied().stored_bytes + ctx_.applied().history_bytes;
  if (std::max(policy_.bytes_after({0}), data_bytes) > ctx_.options().whole_log_bytes_max)
    upto = std::max(upto, std::min(droppable, raft::Index{1}));
  upto = std::max(upto, std::min(droppable, unwanted_));
  if (upto <= ctx_.raft().log().base().index) return;
  raft::LogId id{*ctx_.raft().log().term_at(upto), upto};
  ctx_.step(raft::LogCompacted{upto});
  ctx_.ports().log->compact(id);
}

// Passes peer progress to the compaction policy. Returns the smallest match index of active peers.
raft::Index LogCompactor::follow_peers() {
  const std::vector<raft::PeerStatus> peers = ctx_.raft().peers();
  if (peers.empty()) policy_.release_all();
  raft::Index slowest = ctx_.raft().log().last().index;
  for (const raft::PeerStatus& peer : peers) {
    policy_.follow(peer.id, peer.match);
    if (peer.state == raft::PeerStatus::State::kSnapshot) continue;
    if (peer.recently_active && !peer.reverted) {
      slowest = std::min(slowest, peer.match);
    } else {
      policy_.release(peer.id);
    }
  }
  return slowest;
}

void LogCompactor::snapshot(ControlPtr control) {
  const Arguments args(control->json);
  if (Status s = args.first_error(); !s.ok()) return control->fail(s);
  const auto term = ctx_.raft().log().term_at(ctx_.applied().index);
  if (ctx_.applied().index == raft::Index{0} || !term) {
    control->finish(Code::kUnreachable, "this node has no cluster state yet");
    return;
  }
  SnapshotCall call;
  call.at = {*term, ctx_.applied().index};
  call.revision = ctx_.applied().revision;
  call.number =
      held_.hold(std::move(control), {Code::kTimeout, "timed out syncing the state to disk"});
  snapshot_calls_.push_back(call);
  settle_snapshot_calls();
}

// Completes the requests whose state is durable. The others need a sync that starts after they
// arrived.
void LogCompactor::settle_snapshot_calls() {
  std::erase_if(snapshot_calls_,
                [this](const SnapshotCall& call) { return !held_.contains(call.number); });
  const auto waits = [this](const SnapshotCall& call) {
    return call.at.index > state_durable_.index;
  };
  const auto done = std::stable_partition(snapshot_calls_.begin(), snapshot_calls_.end(), waits);
  const std::vector<SnapshotCall> settled(done, snapshot_calls_.end());
  snapshot_calls_.erase(done, snapshot_calls_.end());
  if (!settled.empty()) compact_log(/*keep_tail=*/false);
  for (const SnapshotCall& call : settled) {
    ControlPtr control = held_.take(call.number);
    if (!control) continue;
    control->finish(Code::kOk, {},
                    ordered_json{{"index", call.at.index.value},
                                 {"term", call.at.term.value},
                                 {"revision", call.revision},
                                 {"first_index", ctx_.raft().log().base().index.value + 1}}
                        .dump());
  }
  if (!snapshot_calls_.empty()) sync_state(ctx_.now_ms());
}

}  // namespace kvstore::node
