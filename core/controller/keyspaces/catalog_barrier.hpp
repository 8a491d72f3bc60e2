// Delays a membership change until the applied catalog has all changes that were proposed before
// it.  Otherwise a node could be removed while it is being given a replica.
#pragma once

#include <optional>

#include "controller/keyspaces/applied_catalog.hpp"

namespace kvstore::node {

class CatalogBarrier {
 public:
  CatalogBarrier(const Context& ctx, const AppliedCatalog& catalog)
      : ctx_(ctx), catalog_(catalog) {}

  // Returns BUSY until then.  The leader calls it in each round.
  Status check() {
    if (catalog_.is_changing()) {
      last_.reset();
    } else if (!last_) {
      last_ = ctx_.raft().log().last().index;
    }
    if (last_ && ctx_.applied().index >= *last_) return Status();
    return {Code::kBusy, "waiting for the catalog of keyspaces"};
  }

 private:
  const Context& ctx_;
  const AppliedCatalog& catalog_;
  std::optional<raft::Index> last_;
};

}  // namespace kvstore::node
