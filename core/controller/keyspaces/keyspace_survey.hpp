// Asks all members about their replicas, and describes the keyspaces from the responses.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "controller/keyspaces/local_replicas.hpp"
#include "controller/keyspaces/placement.hpp"
#include "node/context.hpp"
#include "node/requests/forwarder.hpp"

namespace kvstore::node {

// The responses of the members that gave one in time.
class Survey {
 public:
  // Ignores a malformed response.
  void add(raft::NodeId node, const std::string& response);
  // See Supervisor::runs_empty().
  void add_empty(raft::NodeId node) { empty_nodes_.insert(node); }

  // Returns true if all of them have a catalog of at least this version.
  bool all_know(uint64_t version) const;
  // Returns true if all of them, and the leaders of all keyspaces, have this revision of the access
  // rules of `default`.
  bool all_follow(const Catalog& catalog, uint64_t rules_revision) const;
  // Returns the members that could keep the keyspace serving among themselves, because `later`
  // lacks their response with a catalog of `version`.  Empty if they cannot be a majority.
  std::vector<std::string> unaware_majority(const Keyspace& keyspace, const Membership& members,
                                            const Survey& later, uint64_t version) const;
  // Returns true if the keyspace has a leader, and its replicas on these members serve requests.
  bool is_serving(const Keyspace& keyspace) const;
  // Returns the replicas whose files are gone.
  std::set<raft::NodeId> lost() const;
  const ReplicaInfo* leader_of(const Keyspace& keyspace) const;
  bool has_leader(const Keyspace& keyspace) const { return leader_of(keyspace) != nullptr; }
  // Returns true if its founder still fills its stores from a backup.
  bool is_restoring(const Keyspace& keyspace) const;
  // Returns true if so many replicas are lost that the others cannot elect a leader.  During a move
  // the voters are unknown, so this is false until all remaining replicas have responded.
  bool has_lost_quorum(const Keyspace& keyspace, const Membership& members) const;
  // Returns the state that the replica would have if it were not leaving.  One from an old copy of
  // its disk is lost, because its group does not count it.
  std::string state_of(const ReplicaInfo& replica, const Membership& members) const;
  // Returns true if the replica has reported a log that a recovery could copy.
  bool is_survivor(const ReplicaInfo& replica) const;
  // Returns true if the replica counts as lost, but its node keeps the files.
  bool is_damaged(raft::NodeId replica) const;
  // Returns the backup that take_survey() has asked for, or null if the node has not responded.
  const BackupReport* backup_on(raft::NodeId node) const;
  // Returns null if the replica has not reported.
  const ReplicaProgress* progress_of(raft::NodeId replica) const;
  // Returns the number of keys in a replica that has applied the quota of the catalog, if one has.
  std::optional<uint64_t> keys_under_quota(const Keyspace& keyspace) const;
  // Returns a replica that may have data, but has not reported.  Null if there is none.
  const ReplicaInfo* find_silent(const Keyspace& keyspace, const Membership& members) const;
  // Returns true if the replica asks for its repair, and a majority serves without it.
  bool is_repair_due(const Keyspace& keyspace, const ReplicaInfo& replica,
                     const Membership& members) const;
  Placement::Findings findings(const Catalog& catalog, const Membership& members) const;
  // Returns the cause and the remedy, or "" if the keyspace needs no attention.
  std::string problem_of(const Keyspace& keyspace, const Catalog& catalog,
                         const Membership& members, size_t eligible_hosts) const;
  // These return a keyspace, and the response of keyspace.list, as VERBS.md describes them.
  nlohmann::ordered_json describe(const Keyspace& keyspace, const Catalog& catalog,
                                  const Context& ctx) const;
  nlohmann::ordered_json describe_default(const Context& ctx) const;
  nlohmann::ordered_json describe_all(const Context& ctx, const Catalog& catalog) const;
  // Returns true if the keyspace has a leader that is known not to need the vote of this node.
  bool can_spare(const Keyspace& keyspace, const std::string& node,
                 const Membership& members) const;
  // Returns true if the newest log has removed this leaving replica, which may not know that.
  bool has_left(const Keyspace& keyspace, const ReplicaInfo& replica) const;

 private:
  struct Replica {
    std::string state;
    uint64_t term = 0;
    bool leads = false;
    ReplicaProgress progress;
    std::string problem;
    bool lacks_space = false;
    bool is_damaged = false, wants_repair = false;
    std::set<std::string> voters = {};  // the names of their nodes; old versions send none
    std::set<raft::NodeId> reverted = {};
  };

  bool is_reverted(const ReplicaInfo& replica) const;
  // Like state_of(), but without what other replicas know about it.
  std::string own_state_of(const ReplicaInfo& replica, const Membership& members) const;
  bool may_be_elected(const Keyspace& keyspace, const ReplicaInfo& candidate,
                      const Membership& members) const;
  // Returns true if the keyspace has a leader, which waits for this new replica in vain.
  bool blocks_move(const Keyspace& keyspace, const ReplicaInfo& replica,
                   const Membership& members) const;
  // Returns true if a working voter must leave next, but the others would not be a majority.
  bool is_removal_blocked(const Keyspace& keyspace, const Membership& members) const;
  bool is_move_blocked(const Keyspace& keyspace, const Membership& members) const;
  // Describes the damage of a replica, with the state of its repair.  Returns "" if it is intact.
  std::string damage_of(const Keyspace& keyspace, const ReplicaInfo& replica,
                        const Membership& members) const;
  // Returns the error for a keyspace that has lost its quorum, with the remedy.
  Status quorum_loss(const Keyspace& keyspace, const Catalog& catalog) const;
  // Returns why too few replicas of any other keyspace work, or "".
  std::string outage_of(const Keyspace& keyspace, const Catalog& catalog,
                        const Membership& members) const;
  nlohmann::ordered_json describe_replica(const ReplicaInfo& replica, const ReplicaInfo* leader,
                                          const Membership& members) const;

  std::map<raft::NodeId, uint64_t> versions_;    // by node
  std::map<raft::NodeId, uint64_t> room_bytes_;  // by node
  std::map<raft::NodeId, Replica> replicas_;
  std::set<raft::NodeId> empty_nodes_;
  uint64_t oldest_rules_revision_ = UINT64_MAX;
  std::map<raft::NodeId, BackupReport> backups_;  // by node
};

inline constexpr uint64_t kSurveyTimeoutMs = 500;
// For a verb that fails without a response, so that it does not take a slow member for a lost one.
inline constexpr uint64_t kPatientSurveyMs = 2'000;

// Calls `done` once, on the executor.  It may do so before it returns.  If `backup_of` names a
// keyspace, the members also look for its backup.
void take_survey(const Context& ctx, const LocalReplicas& local, Forwarder* forwarder,
                 uint64_t deadline_ms, std::function<void(const Survey&)> done,
                 const std::string& backup_of = "");

}  // namespace kvstore::node
