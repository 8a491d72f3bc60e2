#include "node/members/dialer.hpp"

#include <map>
#include <string>

namespace kvstore::node {
void Dialer::refresh() {
  std::map<raft::NodeId, std::string> wanted;
  // An old configuration may list another member at this node's current address.
  auto want = [&](const MemberInfo& m) {
    const std::string& address = peers_.address_of(m);
    if (m.id != ctx_.identity().id && address != ctx_.identity().raft_address)
      wanted.emplace(m.id, address);
  };
  for (const MemberInfo& m : ctx_.membership().members()) want(m);
  // Keep dialling a member until its removal is committed, so that it can learn of the removal.
  if (ctx_.raft().configuration_change_pending()) {
    if (auto before =
            Membership::decode(ctx_.raft().configuration_at(ctx_.raft().applied_index()))) {
      for (const MemberInfo& m : before->members()) want(m);
    }
  }
  // Respond to any node of our cluster, even if our configuration does not list it yet. A joining
  // node knows no members until it receives its first entries.
  peers_.each([&](const wire::Handshake& handshake) {
    raft::NodeId id{handshake.node};
    bool ours = ctx_.identity().joined() && handshake.cluster == ctx_.identity().cluster;
    if (ours && ctx_.membership().find(id) == nullptr && !ctx_.membership().is_removed(id)) {
      wanted.emplace(id, handshake.raft_address);
    }
  });
  ctx_.supervisor().add_addresses(&wanted);
  const bool dialed = peers_.dial(wanted);
  stale_ = !dialed || ctx_.raft().configuration_change_pending();
}

void Dialer::redial(raft::NodeId id) {
  peers_.hang_up(id);
  invalidate();
}

}  // namespace kvstore::node
