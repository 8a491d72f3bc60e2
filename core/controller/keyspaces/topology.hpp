// What the node of `default` knows about the cluster, for the other replicas in its process.
#pragma once

#include <cstdint>
#include <map>
#include <memory>

#include "controller/keyspaces/catalog.hpp"
#include "kv/auth/rules.hpp"
#include "node/identity.hpp"

namespace kvstore::node {

// A snapshot.  A reader may skip some, so events are counted.
struct Topology {
  struct Peer {
    wire::Handshake handshake;
    uint64_t session = 0;    // differs for each connection to it; 0: not connected
    uint64_t unblocked = 0;  // changes when a full queue to it has room again
  };

  CatalogPtr catalog;  // never null.  After a restart, it may be older than one seen before
  Identity self;       // its version_min is the feature level of `default`
  std::map<raft::NodeId, Peer> peers;
  kv::auth::RulesPtr rules = nullptr;  // like the catalog, but null until they are known
};
using TopologyPtr = std::shared_ptr<const Topology>;

}  // namespace kvstore::node
