#include "controller/replicas/replica_supervisor.hpp"

#include <algorithm>

#include <nlohmann/json.hpp>

#include "node/arguments.hpp"

namespace kvstore::node {

ReplicaSupervisor::ReplicaSupervisor(Node* node) : node_(*node) {
  for (const Verb& verb : verb_table::kRows) {
    if (verb.server != Verb::Server::kCluster) continue;
    group_.router.add(verb.name, Verb::Scope::kLocal, [](ControlPtr call) {
      call->fail(invalid_argument("'" + call->verb +
                                  "' concerns the whole cluster: use the keyspace 'default'"));
    });
  }
}

void ReplicaSupervisor::follow(const Keyspace& keyspace, uint32_t level, kv::auth::RulesPtr home) {
  KVS_ASSERT(keyspace.cluster == group_.ctx.identity().cluster);
  keeper_.set_keyspace(keyspace);
  directory_.set_home(std::move(home));
  node_.override_history_limits(keyspace.history);
  group_.ctx.mutable_identity().version_max = std::max(level, group_.ctx.applied().feature_level);
}

void ReplicaSupervisor::tick(uint64_t now_ms) {
  group_.dialer.tick();
  keeper_.tick(now_ms);
  directory_.follow(keeper_.keyspace());
}

void ReplicaSupervisor::on_applied() {
  keeper_.maybe_set_quota();
  directory_.follow(keeper_.keyspace());
}

Supervisor::Advice ReplicaSupervisor::advice() const {
  return {.removed = "this node's replica has left the keyspace",
          .reverted = "move its replica, also to this node, to build it again",
          .silent = "has no replica that responds: 'kvstore-client keyspace list' says why",
          .lost_quorum =
              "the advice of 'kvstore-client cluster-status', or 'Recovering a keyspace' in "
              "docs/operate/recovery.md"};
}

// The configuration has only placeholders, see ReplicaInfo::member().
std::string ReplicaSupervisor::address_of(const MemberInfo& member) const {
  const Identity& self = group_.ctx.identity();
  if (member.id == self.id) return self.raft_address;
  const PeerInfo* peer = group_.peers.find(member.id);
  return peer != nullptr ? peer->handshake.raft_address : "";
}

void ReplicaSupervisor::describe(nlohmann::ordered_json* status) const {
  (*status)["group"] = keeper_.keyspace().group;
  (*status)["keys"] = group_.ctx.applied().stored_keys;
  (*status)["bytes"] = group_.ctx.applied().stored_bytes;
  (*status)["keys_max"] = keeper_.keyspace().quota.keys_max;
  (*status)["bytes_max"] = keeper_.keyspace().quota.bytes_max;
}

}  // namespace kvstore::node
