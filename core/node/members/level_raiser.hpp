// Raises the cluster's feature level once every member supports a higher one.
#pragma once

#include <algorithm>
#include <cstdint>

#include "node/context.hpp"
#include "node/members/peer_directory.hpp"
#include "node/members/view_publisher.hpp"
#include "node/requests/proposer.hpp"

namespace kvstore::node {

class LevelRaiser {
 public:
  LevelRaiser(Context& ctx, const PeerDirectory& peers, Proposer& proposer, ViewPublisher& view)
      : ctx_(ctx), peers_(peers), proposer_(proposer), view_(view) {}

  void maybe_raise();
  // Call before anything that may propose. A node leads before its output is processed, and the
  // first write of a new cluster must not overtake the command that creates revision 1.
  void before_requests() {
    if (ctx_.output().role_changed && !ctx_.failed()) maybe_raise();
  }
  // Announces a newly applied level in this node's handshakes.
  void on_applied();
  // The level that a joining node must support.
  uint32_t required() const { return std::max(ctx_.applied().feature_level, proposed_); }

 private:
  bool cluster_is_new() const;
  uint32_t supported_by_all() const;

  Context& ctx_;
  const PeerDirectory& peers_;
  Proposer& proposer_;
  ViewPublisher& view_;

  uint32_t proposed_ = 0;  // level of the RaiseLevel in flight; 0: none
};

}  // namespace kvstore::node
