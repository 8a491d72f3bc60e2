// Gives a client of this node the statistics of any member. An API plugin of each member computes
// them, and nodes pass the document on without reading it.
#pragma once

#include <string>

#include "node/context.hpp"
#include "node/requests/forwarder.hpp"

namespace kvstore::node {

// Asks any member for its document.
inline constexpr const char* kOwnStatsVerb = "stats.own";

class MemberStats {
 public:
  static constexpr size_t kDocumentBytesMax = 1 << 20;

  MemberStats(const Context& ctx, Forwarder& forwarder) : ctx_(ctx), forwarder_(forwarder) {}

  // The verbs stats.put, stats.get and kOwnStatsVerb.
  void put(ControlPtr control);
  void get(ControlPtr control);
  void own(ControlPtr control) const;

 private:
  const Context& ctx_;
  Forwarder& forwarder_;
  std::string document_;
};

}  // namespace kvstore::node
