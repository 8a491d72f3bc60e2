// Publishes the Topology of `default` whenever it changes.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <utility>

#include "controller/keyspaces/applied_catalog.hpp"
#include "controller/keyspaces/topology.hpp"
#include "node/context.hpp"
#include "node/members/peer_directory.hpp"

namespace kvstore::node {

class TopologyPublisher {
 public:
  // Like a port, it must not block or call back.
  using Observer = std::function<void(const TopologyPtr&)>;

  TopologyPublisher(const Context& ctx, const AppliedCatalog& catalog, const PeerDirectory& peers,
                    Observer observer)
      : ctx_(ctx), catalog_(catalog), peers_(peers), observer_(std::move(observer)) {}

  void on_connected(raft::NodeId peer);
  void on_writable(raft::NodeId peer);
  // Call it when a connection ends, and when a handshake or this node's identity changes.
  void invalidate() { is_stale_ = true; }
  // Call it at the end of each turn.
  void publish_if_changed();

 private:
  const Context& ctx_;
  const AppliedCatalog& catalog_;
  const PeerDirectory& peers_;
  const Observer observer_;

  std::map<raft::NodeId, Topology::Peer> known_;
  uint64_t events_ = 0;
  uint64_t catalog_version_ = 0;  // as published
  uint32_t level_ = 0;            // likewise
  kv::auth::RulesPtr rules_;      // likewise
  bool is_stale_ = true;
};

}  // namespace kvstore::node
