// Publishes the NodeView, from which other threads make and validate handshakes.
#pragma once

#include "node/context.hpp"
#include "node/members/peer_directory.hpp"

namespace kvstore::node {

class ViewPublisher {
 public:
  ViewPublisher(Context& ctx, const PeerDirectory& peers) : ctx_(ctx), peers_(peers) {}

  // Call whenever something in the view may have changed.
  void publish();
  // Publishes again if the last view omitted a membership change that has been decided since.
  void publish_if_settled();

 private:
  Context& ctx_;
  const PeerDirectory& peers_;

  bool unsettled_ = false;  // published while a configuration was not committed
};

}  // namespace kvstore::node
