// The supervisor of a Node in any keyspace other than `default`.  The catalog alone decides who its
// members are.  ReplicaLink creates it, and tells it about changes of the catalog.
#pragma once

#include <cstdint>
#include <string>

#include "controller/keyspaces/directory_keeper.hpp"
#include "controller/keyspaces/group_keeper.hpp"
#include "node/node.hpp"

namespace kvstore::node {

class ReplicaSupervisor final : public Supervisor {
 public:
  explicit ReplicaSupervisor(Node* node);

  // Sets its entry in the catalog, and the feature level and the access rules of `default`,
  // which the group follows.
  void follow(const Keyspace& keyspace, uint32_t level, kv::auth::RulesPtr home);

 private:
  void tick(uint64_t now_ms) override;
  void on_applied() override;
  bool awaits_voter() const override {
    return group_.ctx.raft().configuration().voter_count() < keeper_.keyspace().staying();
  }
  Advice advice() const override;
  std::string address_of(const MemberInfo& member) const override;
  void describe(nlohmann::ordered_json* status) const override;

  Node& node_;
  const Node::Parts group_ = node_.parts();
  GroupKeeper keeper_{group_.ctx, group_.peers, group_.manager, group_.proposer};
  DirectoryKeeper directory_{group_.ctx, group_.proposer};
};

}  // namespace kvstore::node
