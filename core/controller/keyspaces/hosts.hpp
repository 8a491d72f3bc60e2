// The members of `default` as places for the replicas of other keyspaces.
#pragma once

#include <string>
#include <vector>

#include "controller/keyspaces/catalog.hpp"
#include "node/context.hpp"

namespace kvstore::node {

// One that is a learner, drained or not connected gets a replica only if the caller names it.
struct Host {
  raft::NodeId id;
  std::string name;
  bool connected = true;
  bool is_learner = false;  // and is meant to stay one
  std::string zone = {};    // all nodes without one count as one zone
  bool runs_empty = false;  // its id is about to be replaced, so it gets no replica at all
};

// Returns the members with their roles.  It does not know their connections and zones.
std::vector<Host> hosts_of(const Context& ctx);
// Returns true if the host is neither a learner nor drained.
bool is_eligible(const Host& host, const Catalog& catalog);
size_t count_eligible(const std::vector<Host>& hosts, const Catalog& catalog);

// Returns a text such as "has only 1 of its 3 replicas", or "" if the catalog lists them all.
std::string shortage_of(const Keyspace& keyspace, size_t eligible_hosts);

}  // namespace kvstore::node
