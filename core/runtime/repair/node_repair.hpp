// The files of a node whose replica of `default` is damaged.  README.md describes the steps.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "data_dir/identity_file.hpp"
#include "runtime/options.hpp"

namespace kvstore::node::runtime {

// Returns why a node must not be repaired if it finds damage at this Unix time, or OK.
Status check_not_damaged_lately(const IdentityFile& node, uint64_t time_ms);
// Returns why the stores of `default` cannot be replaced, or OK.
Status check_can_set_aside(const std::string& data_dir, const IdentityFile& node);

// An empty node that runs in a scratch folder until the cluster has replaced the damaged member.
struct StandIn {
  std::string data_dir;  // of the damaged node
  IdentityFile damaged;
  raft::NodeId id;

  // Step 2.  If the directory asks for a repair, turns `options` into those of the stand-in.
  static Result<std::optional<StandIn>> prepare(ProcessOptions* options);
  // Step 3: the leader has made it a member.
  Status commit(const wire::ClusterId& cluster) const;
};

// Step 4, if it is due.  Also deletes the remains of a stand-in.
Status set_damaged_stores_aside(const std::string& data_dir);
// Makes an empty node announce the member that it replaces, and never create a cluster.
void announce_repair(raft::NodeId former, const std::string& problem, ClusterOptions* options);
// INVALID unless this is the cluster of the node that is being repaired.
Status check_is_own_cluster(const IdentityFile& node, const wire::ClusterId& cluster);
// Step 6.
Status delete_damaged_stores(const std::string& data_dir);

}  // namespace kvstore::node::runtime
