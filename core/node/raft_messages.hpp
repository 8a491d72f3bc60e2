// Carries Raft's messages to and from the transport.
#pragma once

#include <deque>
#include <set>
#include <vector>

#include "node/context.hpp"
#include "node/reads/reads.hpp"

namespace kvstore::node {

class RaftMessages {
 public:
  RaftMessages(Context& ctx, Reads& reads) : ctx_(ctx), reads_(reads) {}

  // Validates a message and steps Raft with it. An invalid message is counted and dropped.
  // While `log_is_full`, entries wait. To Raft, that is a delay in the network.
  void receive(raft::NodeId from, const SharedBytes& payload, bool log_is_full = false);
  // Steps Raft with the oldest waiting message. Returns false if there is none.
  bool receive_waiting();
  void send(std::vector<raft::Message> messages);
  // Tells Raft about the peers whose appends the transport has rejected since the last call.
  void report_unreachable();
  // The queue of entries to this peer has room again.
  void on_writable(raft::NodeId peer);

 private:
  struct Waiting {
    raft::Message message;
    uint64_t bytes = 0;
  };

  void step(raft::Message message);

  Context& ctx_;
  Reads& reads_;

  std::set<raft::NodeId> refused_;  // their queues were full
  std::vector<raft::NodeId> unreachable_;
  std::deque<Waiting> waiting_;
  uint64_t waiting_bytes_ = 0;
};

}  // namespace kvstore::node
