// What the node of `default` knows about the other replicas in its process.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "base/function_ref.hpp"
#include "node/context.hpp"

namespace kvstore::node {

// Asks any member for the version of its catalog and the states of its replicas.
inline constexpr const char* kLocalReplicasVerb = "keyspace.local";
// Tells the leader that a group has removed a leaving replica.
inline constexpr const char* kReplicaRemovedVerb = "keyspace.removed";

// Returns true if the replica with this view has joined its group, and may therefore get requests.
bool serves_requests(const NodeView& view);

// Returns a call of kReplicaRemovedVerb that ignores its response.
ControlPtr removal_report(const std::vector<uint64_t>& replicas, uint64_t now_ms);

class LocalReplicas {
 public:
  explicit LocalReplicas(const Context& ctx) : ctx_(ctx) {}

  // A replica without a view has lost its files.
  void set(raft::NodeId replica, std::optional<NodeView> view) {
    views_[replica] = std::move(view);
    next_report_ms_ = 0;
  }
  // Passes kReplicaRemovedVerb to `submit` until the catalog has dropped the replica.  A host-only
  // node leaves that to the leader, who asks it.
  void tick(uint64_t now_ms, FunctionRef<void(ControlPtr)> submit);
  // The verb kLocalReplicasVerb.
  void describe(ControlPtr control) const;

 private:
  std::vector<uint64_t> removed() const;

  const Context& ctx_;

  std::map<raft::NodeId, std::optional<NodeView>> views_;
  uint64_t next_report_ms_ = 0;
};

}  // namespace kvstore::node
