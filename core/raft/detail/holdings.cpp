// The committed entries that each member acknowledged.  The leader tells every member about the
// others, so that any later leader can detect a member whose disk was reverted to an old copy.
#include <algorithm>

#include "raft/detail/impl.hpp"

namespace kvstore::raft {

RaftNode::Impl::MemberHistory& RaftNode::Impl::history_of(NodeId id) {
  const auto has_id = [id](const MemberHistory& history) { return history.id == id; };
  if (auto found = std::find_if(histories_.begin(), histories_.end(), has_id);
      found != histories_.end())
    return *found;
  std::erase_if(histories_, [this](const MemberHistory& history) {
    return configuration().find(history.id) == nullptr;  // it was removed
  });
  return histories_.emplace_back(MemberHistory{id, {}, false});
}

void RaftNode::Impl::learn_holding(const Message& heartbeat) {
  const Holding& holding = heartbeat.holding;
  const Configuration& members = configuration();
  // Only a voter can lead, and only members are counted.
  if (!members.is_voter(heartbeat.from) || members.find(holding.id) == nullptr) return;
  if (holding.id == options_.id) return;
  MemberHistory& history = history_of(holding.id);
  history.held = std::max(history.held, holding.index);
  history_term_ = term_;
}

// Heartbeats report on the members in round-robin order.
Holding RaftNode::Impl::holding_for(const Progress& receiver) {
  const std::vector<Member>& members = configuration().members;
  const NodeId id = members[ticks_ / options_.heartbeat_ticks % members.size()].id;
  if (id == receiver.id) return {};
  if (id == options_.id) return {id, std::min(commit_, writes_.durable())};
  const Progress* peer = find_peer(id);
  return peer == nullptr ? Holding{} : Holding{id, held_by(*peer)};
}

Index RaftNode::Impl::held_by(const Progress& peer) const {
  return std::max(peer.held, std::min(peer.match, commit_));
}

std::vector<Holding> RaftNode::Impl::holdings() const {
  std::vector<Holding> all;
  const auto add = [&](NodeId id, Index held) {
    if (held.value > 0 && configuration().find(id) != nullptr) all.push_back({id, held});
  };
  if (role_ == Role::kLeader) {
    for (const Progress& peer : peers_) add(peer.id, held_by(peer));
  } else {
    for (const MemberHistory& history : histories_) add(history.id, history.held);
  }
  return all;
}

Index RaftNode::Impl::known_holding(NodeId id) const {
  for (const MemberHistory& history : histories_) {
    if (history.id == id) return history.held;
  }
  return {};
}

bool RaftNode::Impl::is_reverted(NodeId id) const {
  return std::any_of(histories_.begin(), histories_.end(), [id](const MemberHistory& history) {
    return history.id == id && history.reverted;
  });
}

// `last`: the last entry of a voter or candidate of this term.
void RaftNode::Impl::check_holding(NodeId id, Index last) {
  // In a term that has a leader, the message may be older than what the member acknowledged.
  if (term_ <= history_term_ || configuration().find(id) == nullptr) return;
  MemberHistory& history = history_of(id);
  if (history.reverted || last >= history.held) return;
  history.reverted = true;
  report_reverted(id, history.held);
}

void RaftNode::Impl::report_reverted(NodeId id, Index held) const {
  KVS_LOG(kError, "raft",
          "node {:016x}: {:016x} lost entries up to {} that it had acknowledged: was an old copy "
          "of its disk restored? It is not counted; remove it and add it again with an empty "
          "directory",
          options_.id.value, id.value, held.value);
}

}  // namespace kvstore::raft
