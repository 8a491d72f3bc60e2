// Explains why a member or an admitted node does not take part in its group.
#pragma once

#include <string>

#include "node/context.hpp"
#include "node/members/peer_directory.hpp"

namespace kvstore::node {

struct Obstacle {
  std::string reason;    // empty if there is no problem
  bool lasting = false;  // waiting does not help

  explicit operator bool() const { return !reason.empty(); }
};

// Only the leader knows all reasons.
Obstacle obstacle_of(const Context& ctx, const PeerDirectory& peers, const std::string& name);

// The reason for an address at which no node has ever responded.
std::string no_answer(const std::string& name, const std::string& address);
// The reason for a member for which Supervisor::runs_empty() is true.
std::string empty_node_advice(const std::string& name);

}  // namespace kvstore::node
