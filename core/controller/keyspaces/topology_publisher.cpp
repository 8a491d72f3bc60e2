#include "controller/keyspaces/topology_publisher.hpp"

#include <utility>

namespace kvstore::node {

void TopologyPublisher::on_connected(raft::NodeId peer) {
  known_[peer].session = ++events_;
  invalidate();
}

void TopologyPublisher::on_writable(raft::NodeId peer) {
  known_[peer].unblocked = ++events_;
  invalidate();
}

void TopologyPublisher::publish_if_changed() {
  const uint32_t level = ctx_.identity().version_min;
  const kv::auth::RulesPtr& rules = ctx_.applied().rules;
  if (!is_stale_ && catalog_version_ == catalog_->version && level_ == level && rules_ == rules)
    return;
  rules_ = rules;
  is_stale_ = false;
  catalog_version_ = catalog_->version;
  level_ = level;
  std::erase_if(known_, [this](const auto& peer) { return !peers_.is_connected(peer.first); });
  auto topology =
      std::make_shared<Topology>(Topology{catalog_.get(), ctx_.identity(), known_, rules});
  peers_.each([&](const wire::Handshake& handshake) {
    if (handshake.node != 0) topology->peers[{handshake.node}].handshake = handshake;
  });
  observer_(std::move(topology));
}

}  // namespace kvstore::node
