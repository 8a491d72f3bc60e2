// The verbs namespace.* (core/abi/VERBS.md). They run on the leader.
#pragma once

#include <functional>
#include <vector>

#include "kv/records/namespace_records.hpp"
#include "node/context.hpp"
#include "node/requests/forwarder.hpp"
#include "node/requests/held_calls.hpp"
#include "node/requests/leader_check.hpp"
#include "node/requests/proposer.hpp"

namespace kvstore::node {

class NamespaceVerbs {
 public:
  NamespaceVerbs(Context& ctx, Proposer& proposer, LeaderCheck& leader, Forwarder& forwarder,
                 HeldCalls& held)
      : ctx_(ctx), proposer_(proposer), leader_(leader), forwarder_(forwarder), held_(held) {}

  void put(ControlPtr control);
  void remove(ControlPtr control);
  void get(ControlPtr control);
  void list(ControlPtr control);

 private:
  using Respond = std::function<void(Control* control, const std::vector<kv::Namespace>& all)>;

  void propose(ControlPtr control, const Result<kv::NamespaceChange>& change);
  // Reads all namespaces, with every change that was acknowledged before the call.
  void read(ControlPtr control, Respond respond);

  Context& ctx_;
  Proposer& proposer_;
  LeaderCheck& leader_;
  Forwarder& forwarder_;
  HeldCalls& held_;
};

}  // namespace kvstore::node
