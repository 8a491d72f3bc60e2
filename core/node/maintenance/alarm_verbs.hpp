// The verbs alarm.* (core/abi/VERBS.md). They run on the leader.
#pragma once

#include "node/requests/forwarder.hpp"
#include "node/requests/proposer.hpp"

namespace kvstore::node {

class AlarmVerbs {
 public:
  AlarmVerbs(Proposer& proposer, Forwarder& forwarder)
      : proposer_(proposer), forwarder_(forwarder) {}

  void raise(ControlPtr control) { set(std::move(control), true); }
  void clear(ControlPtr control) { set(std::move(control), false); }

 private:
  void set(ControlPtr control, bool is_active);

  Proposer& proposer_;
  Forwarder& forwarder_;
};

}  // namespace kvstore::node
