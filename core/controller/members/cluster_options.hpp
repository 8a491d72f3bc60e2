// How a node finds, forms and keeps its cluster.  docs/reference/settings.md has the config keys.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "controller/members/bootstrap.hpp"
#include "controller/members/membership_policy.hpp"

namespace kvstore::node {

struct ClusterOptions {
  std::vector<std::string> peers;  // addresses to ask for admission
  bool bootstrap = false;          // see Bootstrap
  std::vector<ListedNode> initial_members;
  std::string cluster_token;  // must be equal on all of them
  // Set if the data directory holds a backup.  The node then creates no empty cluster.  It calls
  // this once instead, with the first configuration, and expects to be restarted.  May block.
  std::function<Status(const raft::Configuration&)> restore_cluster;
  wire::BackupMoment backup;  // of that backup; see Bootstrap
  MembershipPolicy membership;
  // During a repair: the damaged member that this node replaces, and what it reports meanwhile.
  raft::NodeId former_id;
  wire::ClusterId former_cluster{};  // if set, it joins only this one, or a recovery of it
  std::string repair_problem;
};

}  // namespace kvstore::node
