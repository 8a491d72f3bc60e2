// Carries Raft's messages to and from the transport.
#pragma once

#include <vector>

#include "node/context.hpp"
#include "node/reads/reads.hpp"

namespace kvstore::node {

class RaftMessages {
 public:
  RaftMessages(Context& ctx, Reads& reads) : ctx_(ctx), reads_(reads) {}

  // Validates a message and steps Raft with it. An invalid message is counted and dropped.
  void receive(raft::NodeId from, const SharedBytes& payload);
  void send(std::vector<raft::Message> messages);
  // Tells Raft about the peers whose appends the transport has rejected since the last call.
  void report_unreachable();

 private:
  Context& ctx_;
  Reads& reads_;

  std::vector<raft::NodeId> unreachable_;
};

}  // namespace kvstore::node
