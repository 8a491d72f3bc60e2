// Leadership transfer (§3.10), on request or when the leader's disk stalls.
#include "raft/detail/impl.hpp"

namespace kvstore::raft {

void RaftNode::Impl::handle(TransferLeadership& event) {
  if (role_ != Role::kLeader) return;
  NodeId target = event.target;
  if (!target) {
    const Progress* successor = best_successor();
    if (successor == nullptr) return;
    target = successor->id;
  }
  // The target must be another voter that is not reverted.
  const Progress* peer = find_peer(target);
  if (peer == nullptr || !peer->voter || peer->reverted || target == transfer_target_) return;
  KVS_LOG(kInfo, "raft", "node {:016x}: transferring leadership to {:016x}", options_.id.value,
          target.value);
  transfer_target_ = target;
  transfer_ticks_ = 0;
  continue_transfer();
}

void RaftNode::Impl::continue_transfer() {
  Progress* target = find_peer(transfer_target_);
  if (target == nullptr || !target->voter || target->reverted) {
    transfer_target_ = kNoNode;
    return;
  }
  // Proposals are rejected during a transfer, so the target can catch up with the log.
  if (target->match == log_.last().index)
    send_timeout_now(target->id);
  else
    replicate(*target);
}

// The resulting election overrides vote promises.
void RaftNode::Impl::send_timeout_now(NodeId target) {
  timeout_now_sent_ = true;
  send(make(MessageType::kTimeoutNow, target));
}

// Returns the active voter with the highest match index, which is the most likely to win.
Progress* RaftNode::Impl::best_successor() {
  Progress* best = nullptr;
  for (Progress& peer : peers_) {
    if (!peer.voter || peer.reverted || !is_active(peer)) continue;
    if (best == nullptr || peer.match > best->match) best = &peer;
  }
  return best;
}

// A leader that cannot write but keeps sending heartbeats could block progress indefinitely.
void RaftNode::Impl::step_down_for_stalled_disk() {
  KVS_LOG(kWarn, "raft", "node {:016x}: a log write is taking longer than {} ticks, stepping down",
          options_.id.value, options_.disk_stall_ticks);
  if (Progress* successor = best_successor()) send_timeout_now(successor->id);
  become_follower(term_, kNoNode);
}

}  // namespace kvstore::raft
