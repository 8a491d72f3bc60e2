// Makes the group of a keyspace follow the catalog: its members, its preferred leader and its
// quota.
//
// A leader's catalog may be older than its predecessor's.  Every step is therefore one that no
// later catalog takes back: adding a replica that was never removed, or removing a leaving one.
#pragma once

#include <cstdint>
#include <vector>

#include "node/context.hpp"
#include "node/keyspaces/catalog.hpp"
#include "node/members/membership_manager.hpp"
#include "node/requests/proposer.hpp"

namespace kvstore::node {

class GroupKeeper {
 public:
  // The preferred leader takes over once it has responded for this long and is up to date.
  static constexpr uint64_t kPreferredMs = 60'000;

  GroupKeeper(Context& ctx, MembershipManager& manager, Proposer& proposer)
      : ctx_(ctx), manager_(manager), proposer_(proposer) {}

  // Until this is called, as in `default`, tick() does nothing.
  void set_keyspace(const Keyspace& keyspace) { keyspace_ = keyspace; }
  const Keyspace& keyspace() const { return keyspace_; }
  void tick(uint64_t now_ms);
  // Call it after each apply too, so that a new keyspace gets its quota as early as possible.
  void maybe_set_quota();

 private:
  using Peers = std::vector<raft::PeerStatus>;

  const ReplicaInfo* next_change(const Peers& peers) const;
  bool may_remove_voter(const ReplicaInfo& replica) const;
  void change(const ReplicaInfo& replica, uint64_t now_ms);
  bool is_up_to_date(raft::NodeId id, const Peers& peers) const;
  void hand_over(const Peers& peers);
  void prefer_leader(const Peers& peers, uint64_t now_ms);

  Context& ctx_;
  MembershipManager& manager_;
  Proposer& proposer_;

  Keyspace keyspace_;
  uint64_t next_check_ms_ = 0;
  raft::Index checked_commit_;  // at the previous check
  bool is_changing_ = false;
  bool is_setting_quota_ = false;
  raft::NodeId healthy_;  // the preferred leader, while it responds
  uint64_t healthy_since_ms_ = 0;
};

}  // namespace kvstore::node
