// The entry point of all requests, from clients and from other nodes. Each one is rejected, served
// by a part of this node, or forwarded to the leader.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "node/context.hpp"
#include "node/members/foreign_claim.hpp"
#include "node/reads/reads.hpp"
#include "node/requests/forwarder.hpp"
#include "node/requests/leader_check.hpp"
#include "node/requests/level_check.hpp"
#include "node/requests/proposer.hpp"

namespace kvstore::node {

// A control verb (core/abi/VERBS.md).
struct Verb {
  enum Scope {
    kAlways,  // served by the node that receives it, even after a failure
    kLocal,   // served by the node that receives it
    kLeader,  // served by the leader; other nodes forward it
    kPeer,    // served by any node, but only for other nodes
  };

  std::string_view name;
  Scope scope;
  std::function<void(ControlPtr)> handler;
};

class Router {
 public:
  Router(Context& ctx, const ForeignClaim& claim, const LevelCheck& level, Proposer& proposer,
         Reads& reads, Forwarder& forwarder, LeaderCheck& leader, std::vector<Verb> verbs);

  // Requests from this node's clients.
  void submit(std::vector<ProposalPtr> proposals);
  void read(std::vector<ReadPtr> reads);
  void control(ControlPtr control);
  // Resubmits the requests that were waiting for a leader.
  void resubmit_waiting();

  // Requests from other nodes. They are never forwarded again.
  void on_forward_request(raft::NodeId from, const SharedBytes& payload);
  void on_control_request(raft::NodeId from, const SharedBytes& payload);
  uint64_t forwarded_requests() const { return forwarded_requests_; }

 private:
  Status check_serving() const;
  const Verb* find_verb(std::string_view name) const;
  void execute_as_leader(ControlPtr control);
  Status check_capacity(uint64_t bytes) const;
  template <typename Response>
  void post_response(raft::NodeId to, const Response& response, uint64_t requests, uint64_t bytes);
  void respond(raft::NodeId to, std::string frame);

  Context& ctx_;
  const ForeignClaim& claim_;
  const LevelCheck& level_;
  Proposer& proposer_;
  Reads& reads_;
  Forwarder& forwarder_;
  LeaderCheck& leader_;

  const std::vector<Verb> verbs_;
  // Requests in progress that other nodes forwarded here.
  uint64_t forwarded_requests_ = 0;
  uint64_t forwarded_bytes_ = 0;
};

}  // namespace kvstore::node
