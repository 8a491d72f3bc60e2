// Asks the leader of `default` which keyspaces exist.
//
// A node that starts has only its saved catalog, and must not acknowledge writes in a keyspace that
// was deleted meanwhile.  It cannot wait until it has caught up in `default`, because that may need
// a large snapshot, or disk space that only deletes in another keyspace can free.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <utility>

#include "base/function_ref.hpp"
#include "node/context.hpp"
#include "node/requests/forwarder.hpp"

namespace kvstore::node {

class CatalogCheck {
 public:
  // Gets the groups that existed at some moment after start(), including that of `default`.
  using Done = std::function<void(std::set<uint64_t> groups)>;

  CatalogCheck(const Context& ctx, Forwarder& forwarder) : ctx_(ctx), forwarder_(forwarder) {}

  // Asks until a leader responds, and then calls `done` once.
  void start(Done done) { done_ = std::move(done); }
  void tick(uint64_t now_ms, FunctionRef<void(ControlPtr)> submit);

 private:
  void on_response(const std::string& text);

  const Context& ctx_;
  Forwarder& forwarder_;

  Done done_;
  uint64_t next_ms_ = 0;
};

}  // namespace kvstore::node
