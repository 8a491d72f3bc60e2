// The leader's check of a verb against the access rules.
//
// The node that received the request has checked it too, but its rules may be out of date. The
// leader's rules may also be older than the caller's, so it refuses only after a read round.
#pragma once

#include <functional>

#include "node/context.hpp"
#include "node/reads/reads.hpp"
#include "node/requests/forwarder.hpp"
#include "node/requests/held_calls.hpp"

namespace kvstore::node {

class LeaderCheck {
 public:
  using Serve = std::function<void(ControlPtr)>;

  LeaderCheck(Context& ctx, Reads& reads, Forwarder& forwarder, HeldCalls& held)
      : ctx_(ctx), reads_(reads), forwarder_(forwarder), held_(held) {}

  // Calls `serve` if the rules allow the verb, and otherwise fails the request. It uses confirm()
  // unless this leader has applied all acknowledged changes and its rules allow the verb.
  void admit(ControlPtr control, const Serve& serve);
  // Confirms that this node was the leader after the request arrived, and has applied everything
  // committed before that, and all entries of earlier terms. Then calls `serve` in the same term,
  // if the rules allow the verb.
  void confirm(ControlPtr control, Serve serve);

  // Checks the verb against the applied rules.
  Status check(const Control& control) const;
  // Returns the caller's user if the rules restrict it: auth is on, and the user is not root.
  // Otherwise returns null. Requires a successful check(). Valid until the next apply.
  kv::auth::UserPtr restricted_user(const Control& control) const;

 private:
  bool has_current_rules() const;
  bool is_enforced(const Control& control) const;

  Context& ctx_;
  Reads& reads_;
  Forwarder& forwarder_;
  HeldCalls& held_;
};

}  // namespace kvstore::node
