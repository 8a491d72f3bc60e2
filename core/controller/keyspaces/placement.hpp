// Changes of the catalog: where new replicas go, and which ones move.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "controller/keyspaces/catalog.hpp"
#include "controller/keyspaces/hosts.hpp"

namespace kvstore::node {

// Edits one catalog.  Discard the catalog after an error.
//
// A replica goes to the zone that has the fewest of its keyspace, and there to the emptiest node.
// A move only marks the old replica as leaving and lists a new one.  The group's leader then
// carries it out (GroupKeeper), and drop() ends it.
class Placement {
 public:
  struct Move {
    std::string keyspace, from, to;  // one node is empty if the number of replicas changes
  };

  // From kv::kWantedReplicasLevel, it gives each keyspace that lacks one a wanted number.
  Placement(Catalog* catalog, std::vector<Host> hosts,
            uint32_t feature_level = kv::kWantedReplicasLevel);

  // The results of a survey.  A missing entry imposes no restriction.
  struct Findings {
    std::set<raft::NodeId> lost;              // see Survey::state_of()
    std::set<raft::NodeId> lost_spares;       // lost, but not needed for a majority
    std::set<raft::NodeId> without_files;     // lost, and their space is free
    std::set<raft::NodeId> orphans;           // whose node was removed, and is not expected back
    std::set<raft::NodeId> sound_voters;      // with a leader, and not in a dispute
    std::set<raft::NodeId> may_stay;          // leaving replicas whose move can be cancelled
    std::map<uint64_t, Status> lost_quorums;  // by group: why it cannot carry out a move
    std::map<uint64_t, uint64_t> copy_bytes;  // by group
    std::map<raft::NodeId, uint64_t> room_bytes;  // by node, after the moves in progress
  };
  void set_findings(Findings findings) { found_ = std::move(findings); }

  // Adds `keyspace`, which needs only its name, its settings and what it inherits.  It goes to
  // `nodes`, or gets `replicas`, or else grows with the cluster.  A cluster that is too small gives
  // it one on each eligible node.  Its cluster id is derived from `cluster`.
  // The backup of a restored keyspace must be on `backup_node`, which gets a replica in any case.
  Status create(Keyspace keyspace, const wire::ClusterId& cluster, uint64_t replicas,
                std::vector<std::string> nodes, const std::string& backup_node = "");
  // Replaces the group of a keyspace with a new one, whose founder copies the survivor on `source`.
  // The survivors must all belong to the keyspace, or all to its predecessor.  Without any, the
  // founder starts from the backup on `source`.
  Status recover(const std::string& name, const wire::ClusterId& cluster,
                 std::vector<ReplicaInfo> survivors, const std::string& source);
  // Adds replicas as create() does, or lets some leave: first the lost ones, then the worst placed.
  Status resize(const std::string& name, uint64_t replicas);
  Status remove(const std::string& name);
  // If `to` is empty, chooses the node.  If it equals `from`, the replica is built again.
  // If it has a leaving replica that may stay, this cancels that move.
  Status move(const std::string& name, const std::string& from, const std::string& to);
  // Moves every replica of the node, as move() does.  It need not be a member any more.
  // In a keyspace that has lost its quorum, it skips a lost replica.  A surviving one still gets
  // its move, so that a client that waits for the moves does not take the node for empty.
  Status move_all(const std::string& from, const std::string& to, bool was_member = false);
  // Moves every replica away, and chooses the node for no other until undrain().
  Status drain(const std::string& name);
  Status undrain(const std::string& name);
  // Unpins and spreads all keyspaces.  Then moves replicas until the numbers on the usable nodes
  // differ by at most one, as far as the zones allow.  Then spreads the preferred leaders.
  void rebalance();
  // Gives each keyspace whose replicas are all sound voters those that it lacks, or else moves one
  // to a better place.  It chooses only nodes that have reported their room.
  void mend();
  // Forgets a leaving replica that its group has removed, or the predecessor that has the replica.
  // Ignores any other id.
  void drop(raft::NodeId replica);
  // Builds a replica again that its group had removed before it learned that the move was
  // cancelled.
  void renew(raft::NodeId replica);
  // Builds a replica again on its node, unless it is leaving or the move is not possible now.
  void repair(raft::NodeId replica);
  // The node has rejoined with a new id, and still has the files of its replicas.
  void change_id(raft::NodeId former, const Host& node);

  // As remove(), but the standbys delete their copies too.
  Status remove_with_copies(const std::string& name) {
    if (remembers_) catalog_.record_deletion(name);
    return remove(name);
  }

  // Returns the keyspace for a change of its settings.
  Result<Keyspace*> find(const std::string& name);
  // The moves that this object has added.
  const std::vector<Move>& moves() const { return moves_; }
  // Names the keyspaces without a quorum that move_all() has met.  Empty if there were none.
  const std::string& problem() const { return problem_; }

 private:
  // How bad a place is for a replica: on a learner, and with how many others in the zone.
  using Risk = std::pair<bool, size_t>;

  void want(Keyspace* keyspace, size_t replicas, bool grows) const;
  Result<size_t> reachable_count(size_t replicas) const;
  const Host* host_of(raft::NodeId node) const;
  Risk risk_at(const Keyspace& keyspace, raft::NodeId node, raft::NodeId without = {}) const;
  Risk risk_of(const Keyspace& keyspace, const ReplicaInfo& replica) const;
  void replace_orphan(Keyspace* keyspace);
  bool grow(Keyspace* keyspace);
  bool spread(Keyspace* keyspace);
  Result<const Host*> named_host(const std::string& name) const;
  Status check_quorum(const Keyspace& keyspace) const;
  uint64_t copy_bytes(const Keyspace& keyspace, const Host& to) const;
  Status check_room(const Keyspace& keyspace, const Host& host) const;
  Status no_free_node(const Keyspace& keyspace) const;
  bool is_usable(const Host& host) const;
  const Host* best_host(const Keyspace& keyspace, raft::NodeId without = {}) const;
  Status add_replica(Keyspace* keyspace, const Host& host, size_t position);
  void found_group(Keyspace* keyspace, const wire::ClusterId& cluster,
                   const std::string& only_node);
  Status move_to(Keyspace* keyspace, const ReplicaInfo& old, const std::string& to);
  Status move_replica(Keyspace* keyspace, const ReplicaInfo& old, const Host& to);
  bool shrink_for_drain(Keyspace* keyspace, const ReplicaInfo& old);
  bool cancel_move(Keyspace* keyspace, const ReplicaInfo& target, const Host& origin);
  bool even_out_replicas();
  bool even_out_leader(Keyspace* keyspace);
  size_t load(raft::NodeId node) const;
  size_t leaderships(raft::NodeId node) const;

  Catalog& catalog_;
  std::vector<Host> hosts_;
  const bool remembers_;  // the feature level allows Keyspace::wanted
  Findings found_;
  std::vector<Move> moves_;
  std::string problem_;
};

}  // namespace kvstore::node
