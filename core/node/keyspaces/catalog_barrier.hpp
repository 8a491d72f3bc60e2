// Delays a membership change until the applied catalog has all changes that were proposed before
// it.  Otherwise a node could be removed while it is being given a replica.
#pragma once

#include <optional>

#include "node/context.hpp"

namespace kvstore::node {

class CatalogBarrier {
 public:
  explicit CatalogBarrier(const Context& ctx) : ctx_(ctx) {}

  // Returns BUSY until then.  The leader calls it in each round.
  Status check() {
    if (!ctx_.has_catalog()) return Status();
    if (ctx_.is_changing_catalog()) {
      last_.reset();
    } else if (!last_) {
      last_ = ctx_.raft().log().last().index;
    }
    if (last_ && ctx_.applied().index >= *last_) return Status();
    return {Code::kBusy, "waiting for the catalog of keyspaces"};
  }

 private:
  const Context& ctx_;
  std::optional<raft::Index> last_;
};

}  // namespace kvstore::node
