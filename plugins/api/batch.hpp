// Runs many independent operations, each with its own outcome.
#pragma once

#include <span>

#include "api/batch_plan.hpp"
#include "api/error.hpp"
#include "api/idempotent_request.hpp"

namespace kvstore::api {

// Receives the outcome of each operation, by its index.  An error replaces an outcome whose
// callback has thrown.  Concurrency: [any-thread], and at once for different operations.
class BatchOutcomes {
 public:
  // result.ops[position] belongs to the operation.
  virtual void on_result(size_t index, const kvs_result& result, size_t position) = 0;
  // For a get, unless the batch has separate transactions.
  virtual void on_item(size_t /*index*/, const kvs_item& /*item*/) {}
  virtual void on_error(size_t index, const ApiError& error) = 0;

 protected:
  ~BatchOutcomes() = default;
};

struct BatchSummary {
  uint64_t revision = 0, term = 0;  // the newest
  uint32_t replayed = 0;            // KVS_REPLAYED*, if an earlier attempt executed all writes
};

// `caller` needs a deadline.  Retries are safe in one of two ways:
// * Operations that share transactions need `idempotent`.
// * Separate transactions derive their ids from the request id of `caller`.
// Throws EngineError if the batch fails as a whole.
Task<BatchSummary> run_batch(Call& call, kvs_call caller, std::span<const BatchOp> ops,
                             BatchBounds bounds, const IdempotentRequest* idempotent,
                             BatchOutcomes* outcomes);

}  // namespace kvstore::api
