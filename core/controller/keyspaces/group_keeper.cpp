#include "controller/keyspaces/group_keeper.hpp"

#include <algorithm>
#include <memory>

#include "base/log.hpp"
#include "node/members/voter_check.hpp"
#include "node/requests/quota.hpp"

namespace kvstore::node {
namespace {

constexpr uint64_t kKeeperIntervalMs = 200;
constexpr uint64_t kReplicaChangeTimeoutMs = 10'000;
// A node that returns becomes the preferred leader of many groups at once.  They take turns.
constexpr uint64_t kTransferTurns = 64;
constexpr uint64_t kTransferTurnMs = 200;

bool is_active(raft::NodeId id, const std::vector<raft::PeerStatus>& peers) {
  const auto peer = std::ranges::find(peers, id, &raft::PeerStatus::id);
  return peer != peers.end() && peer->recently_active && !peer->reverted;
}

}  // namespace

void GroupKeeper::tick(uint64_t now_ms) {
  if (now_ms < next_check_ms_) return;
  next_check_ms_ = now_ms + kKeeperIntervalMs;
  const raft::RaftNode& raft = ctx_.raft();
  // The first election needs no timeout, and should choose the preferred leader.
  if (keyspace_.group != 0 && raft.log().last().index.value == 1 && !raft.leader() &&
      raft.role() != raft::Role::kCandidate &&
      keyspace_.preferred_leader().id == ctx_.identity().id)
    ctx_.step(raft::Campaign{});
  if (!ctx_.leads() || ctx_.draining()) {
    active_since_ms_.clear();
    return;
  }
  maybe_set_quota();
  if (is_changing_ || raft.configuration_change_pending() || raft.transferring()) return;
  const Peers peers = raft.peers();
  const ReplicaInfo* next = next_change(peers);
  if (next == nullptr) {
    prefer_leader(peers, now_ms);
  } else if (next->id == ctx_.identity().id) {
    hand_over(peers);
  } else {
    change(*next, now_ms);
  }
  checked_commit_ = raft.commit_index();
}

void GroupKeeper::maybe_set_quota() {
  // In `default`, the command has no limits and only starts the count.
  const bool counts = keyspace_.group != 0 || ctx_.options().quota_bytes != 0;
  if (!counts || is_setting_quota_ || !ctx_.leads() ||
      ctx_.applied().quota_version >= keyspace_.quota.version)
    return;
  is_setting_quota_ = true;
  proposer_.propose(keyspace_.quota, ctx_.now_ms() + kReplicaChangeTimeoutMs,
                    [this](ProposalOutcome&&) { is_setting_quota_ = false; });
}

// Returns the replica to add, or the leaving one to remove, or null.
const ReplicaInfo* GroupKeeper::next_change(const Peers& peers) const {
  const Membership& members = ctx_.membership();
  const ReplicaInfo* voter = nullptr;
  // Remove voters that do not respond first, so that the rest stay a majority, and this one last.
  const auto rank = [&](const ReplicaInfo& r) {
    return r.id == ctx_.identity().id ? 2 : int{is_active(r.id, peers)};
  };
  for (const ReplicaInfo& replica : keyspace_.replicas) {
    if (members.is_removed(replica.id)) continue;
    if (!replica.leaving) {
      if (members.find_name(replica.node_name) == nullptr) return &replica;
    } else if (!ctx_.raft().configuration().is_voter(replica.id)) {
      return &replica;  // even one that never joined, so that no leader adds it later
    } else if (may_remove_voter(replica) && (voter == nullptr || rank(replica) < rank(*voter))) {
      voter = &replica;
    }
  }
  return voter;
}

bool GroupKeeper::may_remove_voter(const ReplicaInfo& replica) const {
  const raft::Configuration& configuration = ctx_.raft().configuration();
  // Its successor has become a voter.
  if (configuration.voter_count() > keyspace_.staying()) return true;
  // A successor on the same node must wait for it.  At most one voter is missing for this reason.
  return configuration.voter_count() == keyspace_.staying() &&
         keyspace_.staying_on(replica.node_name) != nullptr;
}

void GroupKeeper::change(const ReplicaInfo& replica, uint64_t now_ms) {
  is_changing_ = true;
  auto edit = [replica, voters = std::make_shared<VoterCheck>(ctx_),
               seen = ctx_.raft().configuration()](Membership* membership,
                                                   raft::Configuration* configuration) -> Status {
    if (*configuration != seen) return {Code::kConflict, "the members have changed"};
    if (!replica.leaving) {
      configuration->set({.id = replica.id, .voter = false, .auto_promote = true});
      return membership->add_at_stale_address(replica.member());
    }
    configuration->remove(replica.id);
    membership->remove(replica.id);
    return voters->check(*configuration);
  };
  manager_.enqueue(edit, now_ms + kReplicaChangeTimeoutMs, [this, replica](const Status& status) {
    is_changing_ = false;
    KVS_LOG(kInfo, "keyspace", "{} the replica on {}: {}", replica.leaving ? "removing" : "adding",
            replica.node_name, status.to_string());
  });
}

// Under load a follower is always behind, so it need only have what was committed a moment ago.
bool GroupKeeper::is_up_to_date(raft::NodeId id, const Peers& peers) const {
  return is_active(id, peers) && ctx_.raft().configuration().is_voter(id) &&
         std::ranges::find(peers, id, &raft::PeerStatus::id)->match >= checked_commit_;
}

// The next leader removes this replica.  Removing itself would leave the group without a leader.
void GroupKeeper::hand_over(const Peers& peers) {
  for (const bool leaving : {false, true}) {
    for (const ReplicaInfo& replica : keyspace_.replicas) {
      if (replica.leaving == leaving && is_up_to_date(replica.id, peers))
        return ctx_.step(raft::TransferLeadership{replica.id});
    }
  }
}

// The zone counts first, then the catalog.  Each node announces the rank of its own zone, so all
// leaders see the same order even if their configurations differ, and none undoes another's choice.
GroupKeeper::Rank GroupKeeper::rank_of(raft::NodeId id) const {
  const bool is_preferred = keyspace_.group != 0 && keyspace_.preferred_leader().id == id;
  if (id == ctx_.identity().id) return {ctx_.identity().zone.leader_rank, !is_preferred};
  const PeerInfo* peer = directory_.find(id);
  const ReplicaInfo* replica = keyspace_.find(id);
  const bool has_rank = peer != nullptr && (replica == nullptr || !replica->leaving);
  return {has_rank ? peer->handshake.zone.leader_rank : wire::Zone::kUnranked, !is_preferred};
}

void GroupKeeper::prefer_leader(const Peers& peers, uint64_t now_ms) {
  const raft::NodeId self = ctx_.identity().id;
  const uint64_t wait_ms = kPreferredMs + keyspace_.group % kTransferTurns * kTransferTurnMs;
  const auto previous = std::exchange(active_since_ms_, {});
  raft::NodeId best = self;
  for (const raft::PeerStatus& peer : peers) {
    const Rank rank = rank_of(peer.id);
    if (rank >= rank_of(self) || !is_active(peer.id, peers)) continue;
    const uint64_t since_ms = previous.contains(peer.id) ? previous.at(peer.id) : now_ms;
    active_since_ms_[peer.id] = since_ms;
    if (now_ms - since_ms >= wait_ms && rank < rank_of(best) && is_up_to_date(peer.id, peers))
      best = peer.id;
  }
  if (best == self) return;
  active_since_ms_.clear();  // writes wait during a transfer, so a failed one is not repeated soon
  ctx_.step(raft::TransferLeadership{best});
}

}  // namespace kvstore::node
