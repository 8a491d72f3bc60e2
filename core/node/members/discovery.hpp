// The parts of a node that concern the whole process: how it finds, forms and joins its cluster.
// All other parts concern one Raft group.
#pragma once

#include <functional>
#include <utility>

#include "base/function_ref.hpp"
#include "node/members/auto_membership.hpp"
#include "node/members/dialer.hpp"
#include "node/members/foreign_claim.hpp"
#include "node/members/formation.hpp"
#include "node/members/peer_directory.hpp"
#include "node/members/view_publisher.hpp"

namespace kvstore::node {

struct Discovery {
  // `stop_for` is called for an error that must stop the node.
  Discovery(Context& ctx, MembershipManager& manager, const wire::ClusterId& new_cluster,
            std::function<void(const Status&)> stop_for)
      : peers(ctx.ports().transport),
        view(ctx, peers),
        dialer(ctx, peers),
        formation(ctx, peers, dialer, view, new_cluster, std::move(stop_for)),
        claim(ctx),
        auto_membership(ctx, manager) {}

  // Looks after the members. `submit` runs a verb that reports a new address.
  void tick(uint64_t now_ms, FunctionRef<void(ControlPtr)> submit) {
    for (ControlPtr& report : dialer.search_members(now_ms)) submit(std::move(report));
    auto_membership.remove_silent(now_ms);
    dialer.tick(now_ms);
    claim.expire(now_ms);
  }

  PeerDirectory peers;
  ViewPublisher view;
  Dialer dialer;
  Formation formation;
  ForeignClaim claim;
  AutoMembership auto_membership;
};

}  // namespace kvstore::node
