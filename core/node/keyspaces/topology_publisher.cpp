#include "node/keyspaces/topology_publisher.hpp"

#include <utility>

namespace kvstore::node {

void TopologyPublisher::on_connected(raft::NodeId peer) {
  if (!ctx_.has_catalog()) return;
  known_[peer].session = ++events_;
  invalidate();
}

void TopologyPublisher::on_writable(raft::NodeId peer) {
  if (!ctx_.has_catalog()) return;
  known_[peer].unblocked = ++events_;
  invalidate();
}

void TopologyPublisher::publish_if_changed() {
  if (!ctx_.has_catalog()) return;
  const uint32_t level = ctx_.identity().version_min;
  if (!is_stale_ && catalog_version_ == ctx_.catalog()->version && level_ == level) return;
  is_stale_ = false;
  catalog_version_ = ctx_.catalog()->version;
  level_ = level;
  std::erase_if(known_, [this](const auto& peer) { return !peers_.is_connected(peer.first); });
  auto topology = std::make_shared<Topology>(Topology{ctx_.catalog(), ctx_.identity(), known_});
  peers_.each([&](const wire::Handshake& handshake) {
    if (handshake.node != 0) topology->peers[{handshake.node}].handshake = handshake;
  });
  ctx_.ports().observer->on_topology(std::move(topology));
}

}  // namespace kvstore::node
