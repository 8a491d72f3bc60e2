#include "node/members/view_publisher.hpp"

#include <utility>

namespace kvstore::node {

void ViewPublisher::publish() {
  ctx_.mutable_identity().empty = ctx_.is_empty();
  NodeView view;
  view.cluster = ctx_.identity().cluster;
  view.id = ctx_.identity().id;
  view.role = ctx_.raft().role();
  view.term = ctx_.raft().term();
  view.leader = ctx_.raft().leader();
  view.removed = ctx_.removed();
  view.identity = ctx_.identity();
  view.membership = ctx_.membership();
  for (const MemberInfo& member : ctx_.membership().members()) {
    if (ctx_.raft().configuration().is_voter(member.id)) view.voters.push_back(member.name);
  }
  // Do not validate handshakes against an uncommitted configuration. It may never commit, and a
  // member that it removes may be the leader that decides its outcome.
  unsettled_ = ctx_.raft().configuration_change_pending();
  if (unsettled_) {
    auto settled = Membership::decode(ctx_.raft().configuration_at(ctx_.raft().applied_index()));
    // A new cluster has no committed configuration yet, but its members must be able to connect.
    if (settled && settled->members().empty())
      settled = Membership::decode(Membership::bootstrap(ctx_.membership().members()));
    if (settled) view.membership = std::move(*settled);
  }
  if (const MemberInfo* leader = ctx_.membership().find(view.leader)) {
    view.leader_name = leader->name;
    view.leader_address = leader->address;
  }
  if (view.leader == ctx_.identity().id) {
    view.leader_api_addresses = ctx_.identity().api_addresses;
  } else if (const PeerInfo* peer = peers_.find(view.leader)) {
    view.leader_api_addresses = peer->handshake.api_addresses;
  }
  ctx_.ports().observer->on_view(view);
}

void ViewPublisher::publish_if_settled() {
  if (unsettled_ && !ctx_.raft().configuration_change_pending()) publish();
}

}  // namespace kvstore::node
