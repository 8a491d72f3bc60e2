// The verb load.top: asks all members who loads them, and adds up their reports.
#pragma once

#include "node/context.hpp"
#include "node/requests/forwarder.hpp"
#include "node/requests/leader_check.hpp"

namespace kvstore::node {

// Asks any member for Options::report_load.  That has the lists of load.top, with all keys.
inline constexpr const char* kOwnLoadVerb = "load.own";

class LoadSurvey {
 public:
  LoadSurvey(const Context& ctx, const LeaderCheck& leader, Forwarder& forwarder)
      : ctx_(ctx), leader_(leader), forwarder_(forwarder) {}

  // Call it through LeaderCheck::admit().
  void top(ControlPtr control);
  void own(ControlPtr control) const;

 private:
  struct Inquiry;
  void count_response(Inquiry* inquiry) const;

  const Context& ctx_;
  const LeaderCheck& leader_;
  Forwarder& forwarder_;
};

}  // namespace kvstore::node
