// Sends requests to other nodes, usually the leader, and holds them while no leader accepts them.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "node/context.hpp"
#include "node/requests/forward_table.hpp"

namespace kvstore::node {

class Forwarder {
 public:
  explicit Forwarder(Context& ctx);

  // Sends the request to the leader, or holds it until one is known.
  void forward(ForwardTable::Request request);
  // Sends `member` a verb that does not require the leader.
  void ask_member(raft::NodeId member, ControlPtr control);
  // Redirects a request that had no effect because this node lost or is transferring leadership.
  void redirect(ControlPtr call);
  // Holds a proposal that cannot be appended yet.
  void retry_later(ProposalPtr proposal) { table_.wait_for_leader(std::move(proposal)); }
  // Returns the held requests if a leader may accept them now.
  std::vector<ForwardTable::Request> take_retries();
  std::vector<ControlPtr> take_settled(const ForwardTable::Settled& settled) {
    return table_.take_settled(settled);
  }

  template <typename Response>
  void on_response(raft::NodeId from, Result<Response> response) {
    if (!response.ok()) return;
    pause_after_refusal(from, response->code);
    table_.on_response(from, std::move(*response));
  }
  void on_leader_changed() { next_resubmit_ms_ = 0; }
  void on_disconnected(raft::NodeId peer) { table_.on_disconnected(peer); }
  // `no_leader` explains why there is no leader, and is empty if there is one.
  void expire(uint64_t now_ms, const std::string& no_leader);
  void fail_all(Code code, const std::string& message) { table_.fail_all(code, message.c_str()); }
  bool idle() const { return table_.size() == 0; }

 private:
  void pause_after_refusal(raft::NodeId from, Code code);

  Context& ctx_;

  ForwardTable table_;
  uint64_t next_resubmit_ms_ = 0;
};

}  // namespace kvstore::node
