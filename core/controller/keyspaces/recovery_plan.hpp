// Decides whether a keyspace may be recovered, and from which replica.  See README.md.
#pragma once

#include <string>
#include <vector>

#include "controller/keyspaces/keyspace_survey.hpp"

namespace kvstore::node {

struct RecoveryRequest {
  std::string name;
  std::string from;  // the node whose replica to copy; empty: the best
  bool force = false;
  std::string backup_node = {};  // has a backup to start from, because no survivor is usable
};

struct Survivors {
  std::vector<ReplicaInfo> replicas;  // the most recent first
  std::string source;                 // the node of the one to copy, or of the backup
};

// Returns the arguments of Placement::recover(), or why there must be no recovery.
Result<Survivors> choose_survivors(const RecoveryRequest& request, const Catalog& catalog,
                                   const Membership& members, const Survey& survey);

// Returns the response of keyspace.recover.  `keyspace` is the new group, and `replicas_before` the
// size of the old one.
std::string describe_recovery(const Keyspace& keyspace, size_t replicas_before,
                              const Survivors& survivors, const Survey& survey);

}  // namespace kvstore::node
