// Tells a node that has moved from a copy of a node, as on a cloned machine.  Both have a member's
// id and another address.  See "Copies" in ../README.md.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "controller/members/cluster_options.hpp"
#include "node/node.hpp"

namespace kvstore::node {

class CopyCheck {
 public:
  CopyCheck(Node* node, const ClusterOptions& options);

  void tick(uint64_t now_ms);
  // A peer rejected the handshake. `dialed` is the id that this node dialled.
  void on_rejected(const Status& why, raft::NodeId dialed);
  // See Supervisor::add_addresses().
  void add_addresses(std::map<raft::NodeId, std::string>* wanted) const;
  // Explains why this node has no contact with its members.  Empty if there is no such reason.
  std::string problem() const;

 private:
  // Returns null unless the configuration has another address for this node.
  const MemberInfo* former_place(const Membership& membership) const;
  uint64_t probation_ms() const;
  void leave_original(const std::string& evidence);

  Node& node_;
  const Node::Parts group_ = node_.parts();
  Context& ctx_ = group_.ctx;
  std::map<raft::NodeId, std::string> listed_;  // `peers` and `initial_members`, by provisional id
  std::optional<uint64_t> since_ms_;            // the first tick
  bool has_moved_ = true;                       // false once the former address leads to this node
};

}  // namespace kvstore::node
