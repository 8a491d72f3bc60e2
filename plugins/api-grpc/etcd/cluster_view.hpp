// The response of the verb cluster.status in etcd's terms.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "etcd/protocol.hpp"

namespace kvstore::grpc::etcd {

struct MemberView {
  std::string name;  // a placeholder for a pending member that was added by address
  std::string peer_address;
  std::string client_address;  // empty: unknown
  uint64_t node_id = 0;        // as in the log; clients know an added member by another id
  bool is_pending = false;
  bool is_voter = false;
  // A member that will be promoted automatically is neither a voter nor a learner.
  bool is_learner = false;
  bool is_replicating = false;  // false if the leader did not respond
};

struct AlarmView {
  uint64_t member = 0;
  std::string name;  // "NOSPACE" or "CORRUPT"
  auto operator<=>(const AlarmView&) const = default;
};

struct ClusterView {
  std::map<uint64_t, MemberView> members;  // by the ids that clients see
  uint64_t self = 0;
  uint64_t leader = 0;  // 0: none
  std::set<AlarmView> raised_alarms;
  std::set<AlarmView> alarms;  // these, and NOSPACE for each member whose disk is nearly full
  // The remaining fields describe this node.
  uint64_t term = 0, commit_index = 0, applied_index = 0;
  uint64_t revision = 0, compacted_revision = 0, earlier_compacted_revision = 0;
  uint64_t db_bytes = 0, db_bytes_max = 0;
};

// Returns the id that clients see for a member in the response of a verb.
uint64_t member_id_of(const nlohmann::json& member);

// Asks the leader for the members.  Falls back to this node's list if the leader does not respond.
Task<ClusterView> view_cluster(Call& call);
// Like view_cluster(), but includes every acknowledged change.  Needs a quorum.
Task<ClusterView> view_cluster_linearizably(Call& call);
// Returns this node's list.  Needs no user.
Task<ClusterView> view_cluster_openly(Call& call);

}  // namespace kvstore::grpc::etcd
