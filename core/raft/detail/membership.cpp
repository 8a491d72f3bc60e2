// Membership, one change at a time (§4.1-4.3), learners (§4.2.1) and removal (§4.2.2).
#include <algorithm>

#include "raft/detail/impl.hpp"

namespace kvstore::raft {

Code RaftNode::Impl::check_configuration(const Configuration& wanted) const {
  if (role_ != Role::kLeader) return Code::kNotLeader;
  // Until it commits an entry in its own term, a leader may not know which configuration is
  // committed.
  if (transfer_target_ || change_pending() || !is_ready()) return Code::kBusy;
  if (!wanted.is_valid() || wanted.voter_count() == 0) return Code::kInvalid;
  if (!Configuration::is_single_change(configuration(), wanted)) return Code::kInvalid;
  return Code::kOk;
}

void RaftNode::Impl::handle(ProposeConfiguration& event) {
  ProposeResult result{event.token, check_configuration(event.configuration), {}};
  if (result.code == Code::kOk) {
    append_configuration(event.configuration);
    result.id = log_.last();
  }
  out_->proposals.push_back(result);
}

void RaftNode::Impl::append_configuration(const Configuration& wanted) {
  append_own(EntryKind::kConfiguration, SharedBytes(wanted.encode()));
  adopt_configuration(log_.last().index, wanted);
  broadcast_appends();
}

// §4.1: the newest configuration in the log takes effect as soon as it is appended.
void RaftNode::Impl::adopt_configuration(Index at, Configuration configuration) {
  KVS_ASSERT(at > configurations_.back().first);
  configurations_.emplace_back(at, std::move(configuration));
  out_->configuration_changed = true;
  if (role_ == Role::kLeader) rebuild_peers();
}

void RaftNode::Impl::rebuild_peers() {
  const Configuration& members = configuration();
  for (Progress& peer : peers_) {
    const Member* member = members.find(peer.id);
    peer.voter = member != nullptr && member->voter;
    if (member != nullptr)
      peer.removed_at.reset();
    else if (!peer.removed_at)
      peer.removed_at = configurations_.back().first;
  }
  for (const Member& member : members.members) {
    if (member.id == options_.id || find_peer(member.id) != nullptr) continue;
    Progress& peer = peers_.emplace_back(member.id, log_.last().index + 1);
    peer.voter = member.voter;
    peer.catch_up_target = std::max(log_.last().index, term_start_);
    for (const MemberHistory& history : histories_) {
      if (history.id != peer.id) continue;
      peer.held = history.held;
      peer.reverted = history.reverted;
    }
  }
}

// A catch-up round ends, and the next begins, when the learner reaches catch_up_target.
void RaftNode::Impl::update_catch_up(Progress& peer) {
  if (peer.voter || peer.match < peer.catch_up_target) return;
  peer.caught_up = peer.catch_up_ticks <= options_.election_ticks;
  peer.catch_up_target = log_.last().index;
  peer.catch_up_ticks = 0;
}

size_t RaftNode::Impl::ready_voters(const Configuration& wanted, uint64_t round, Index held) const {
  size_t ready = wanted.is_voter(options_.id) ? 1 : 0;
  for (const Progress& peer : peers_) {
    if (!wanted.is_voter(peer.id) || peer.reverted) continue;
    const bool acknowledged = peer.round_acked >= round && peer.match >= held;
    if (acknowledged) ++ready;
  }
  return ready;
}

// Promoting a dead learner could cost the new configuration its majority if another voter is down.
// The learner must therefore be responsive and have the configuration that requests its promotion.
bool RaftNode::Impl::may_promote(const Progress& learner) const {
  return learner.caught_up && !learner.reverted && learner.match >= configurations_.back().first &&
         learner.silent_ticks <= kPromotionHeartbeats * options_.heartbeat_ticks;
}

void RaftNode::Impl::promote_learners() {
  if (change_pending() || !is_ready() || transfer_target_) return;
  for (const Progress& peer : peers_) {
    const Member* member = configuration().find(peer.id);
    if (member == nullptr || member->voter || !member->auto_promote) continue;
    if (!may_promote(peer)) continue;
    KVS_LOG(kInfo, "raft", "node {:016x}: learner {:016x} caught up, promoting it to voter",
            options_.id.value, peer.id.value);
    Configuration wanted = configuration();
    wanted.set({.id = peer.id, .voter = true});
    return append_configuration(wanted);
  }
}

void RaftNode::Impl::drop_removed_peers() {
  std::erase_if(peers_, [this](const Progress& peer) {
    if (!peer.removed_at || commit_ < *peer.removed_at) return false;
    return peer.commit_sent >= *peer.removed_at || peer.leaving_ticks >= options_.election_ticks;
  });
}

// §4.2.2: a leader that removes itself manages the cluster, without counting itself, until the
// change is committed.
void RaftNode::Impl::step_down_if_removed() {
  if (change_pending() || configuration().is_voter(options_.id)) return;
  KVS_LOG(kInfo, "raft", "node {:016x}: no longer a voter, stepping down", options_.id.value);
  if (Progress* successor = best_successor()) send(make(MessageType::kTimeoutNow, successor->id));
  become_follower(term_, kNoNode);
}

}  // namespace kvstore::raft
