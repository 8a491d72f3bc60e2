// Executes Compact: removes the oldest history in bounded steps.
#pragma once

#include "kv/apply/batch.hpp"
#include "kv/apply/uploads.hpp"
#include "kv/records/history.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

// Lifecycle: one per state machine; call run() for each Compact in log order.
class Compactor {
 public:
  Compactor(Batch* batch, Uploads* uploads) : batch_(*batch), uploads_(*uploads) {}

  // Returns an error only if the store failed or is corrupt.  Other outcomes are in *result.
  Status run(const Compact& compact, CommandResult* result);

 private:
  Status remove(uint64_t changes_max, OpResult* out);
  Status forget(ChangePosition position, const Head& stored);

  Batch& batch_;
  Uploads& uploads_;
};

}  // namespace kvstore::kv
