#include "node/members/obstacle.hpp"

#include <algorithm>
#include <vector>

#include <fmt/format.h>

namespace kvstore::node {

std::string no_answer(const std::string& name, const std::string& address) {
  return fmt::format(
      "no kvstore node responds at {}: start '{}' there, or specify its --bind-address instead of "
      "its HTTP port",
      address, name);
}

std::string empty_node_advice(const std::string& name) {
  return fmt::format(
      "{0} runs with an empty data directory: mount its disk, or if that is lost, run "
      "'kvstore-client member rebuild {0}'",
      name);
}

Obstacle obstacle_of(const Context& ctx, const PeerDirectory& peers, const std::string& name) {
  const MemberInfo* member = ctx.membership().find_name(name);
  const Admission* admission = ctx.membership().find_admission(name);
  if ((member == nullptr && admission == nullptr) || (member && member->id == ctx.identity().id))
    return {};
  const std::string& address = member != nullptr ? member->address : admission->address;
  const raft::NodeId id = member != nullptr ? member->id : provisional_id(address);
  const std::vector<raft::NodeId> reverted = ctx.raft().reverted_members();
  if (std::find(reverted.begin(), reverted.end(), id) != reverted.end()) {
    return {fmt::format("'{0}' was restored from an old copy of its disk: remove '{0}', empty its "
                        "data directory and add it again",
                        name),
            true};
  }
  const PeerInfo* peer = peers.find(id);
  if (peer != nullptr && peer->connected)
    return {member != nullptr ? ctx.supervisor().delay_of(*member) : "", false};
  const Dialed* dialed = peers.dialed(id);
  if (dialed != nullptr && dialed->found) return {};  // it will join shortly
  if (dialed == nullptr || dialed->refused.ok()) {
    if (member == nullptr) return {no_answer(name, address), false};
    if (ctx.supervisor().runs_empty(id)) return {empty_node_advice(name), false};
    return {fmt::format("no kvstore node responds at {}: start '{}' there, or check the network",
                        address, name),
            false};
  }
  // NOT_FOUND is temporary: the handshake may have happened before this node knew of the admission.
  return {dialed->refused.message(), dialed->refused.code() != Code::kNotFound};
}

}  // namespace kvstore::node
