// Transfers leadership, on request or because this node cannot serve.
#pragma once

#include <string>

#include "node/context.hpp"

namespace kvstore::node {

class LeadershipTransfer {
 public:
  explicit LeadershipTransfer(Context& ctx) : ctx_(ctx) {}

  // The verb cluster.transfer.
  void transfer(ControlPtr control);
  // Transfers leadership to the most up-to-date live voter. Does nothing if there is no other voter
  // or a transfer is in progress.
  void step_down();
  // Completes the request once the new leader is known.
  void settle();
  void fail_all(Code code, const std::string& message);

 private:
  struct Request {
    ControlPtr control;  // null: no request is waiting
    raft::NodeId target;
    std::string name;
  };

  Context& ctx_;

  Request request_;
};

}  // namespace kvstore::node
