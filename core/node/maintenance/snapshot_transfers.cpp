#include "node/maintenance/snapshot_transfers.hpp"

#include <cstdint>
#include <utility>

#include "base/log.hpp"

namespace kvstore::node {

void SnapshotTransfers::send(raft::NodeId peer) {
  const uint64_t now_ms = ctx_.now_ms();
  policy_.hold_again(peer, ctx_.applied().index, now_ms, now_ms + ctx_.options().snapshot_hold_ms);
  ctx_.ports().snapshot->send(peer, ctx_.raft().term());
}

void SnapshotTransfers::on_sent(raft::NodeId peer, Code code, raft::LogId last) {
  const bool ok = code == Code::kOk;
  if (ok) {
    ++ctx_.counters().snapshots_sent;
    policy_.hold(peer, last.index, ctx_.now_ms() + ctx_.options().snapshot_hold_ms);
  } else if (code != Code::kTimeout && code != Code::kBusy) {
    policy_.release(peer);
  }
  ctx_.step(raft::SnapshotSent{peer, ok, last});
}

bool SnapshotTransfers::begin_install(raft::SnapshotStaged staged,
                                      std::function<void(Status)> decided) {
  if (Result<Membership> membership = Membership::decode(staged.meta.configuration); !membership) {
    decided(membership.status());
    return false;
  }
  const raft::LogId last = staged.meta.last;
  ctx_.step(std::move(staged));
  KVS_ASSERT(ctx_.output().snapshot_decision.has_value());
  switch (*std::exchange(ctx_.output().snapshot_decision, std::nullopt)) {
    case raft::SnapshotDecision::kAlreadyHave:
      decided(Status());
      return false;
    case raft::SnapshotDecision::kStale:
      decided(Status(Code::kConflict, "the snapshot is stale"));
      return false;
    case raft::SnapshotDecision::kInstall:
      break;
  }
  ctx_.set_installing(true);
  decided_ = std::move(decided);
  KVS_LOG(kInfo, "node", "installing snapshot index={} term={}", last.index.value, last.term.value);
  return true;
}

void SnapshotTransfers::finish_install(const Status& status) {
  if (!decided_) return;
  ctx_.set_installing(false);
  if (status.ok()) ++ctx_.counters().snapshots_installed;
  std::exchange(decided_, nullptr)(status);
}

}  // namespace kvstore::node
