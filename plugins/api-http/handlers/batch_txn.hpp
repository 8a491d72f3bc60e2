// Converts batch operations to engine transactions.
#pragma once

#include <vector>

#include <kvstore/abi/api.h>

#include "handlers/batch_plan.hpp"
#include "handlers/idempotent_request.hpp"
#include "handlers/txn_document.hpp"

namespace kvstore::http {

// The transaction for one unit. Borrows the operations. `idempotent` is null unless the batch has
// an Idempotency-Key.
class UnitTxn {
 public:
  UnitTxn(const std::vector<BatchOp>& ops, const BatchUnit& unit,
          const IdempotentRequest* idempotent);
  UnitTxn(const UnitTxn&) = delete;
  UnitTxn& operator=(const UnitTxn&) = delete;
  const kvs_txn& get() const { return txn_; }

 private:
  void add_condition(const BatchOp& op);

  std::vector<kvs_op> then_;
  std::vector<kvs_compare> compares_;
  std::vector<kvs_op> lookups_;  // else branch: reads the keys that have conditions
  kvs_txn txn_{};
};

// Returns true if `lookup`, the result of reading the key, satisfies the condition of `op`.
bool condition_held(const BatchOp& op, const kvs_op_result& lookup);

// Returns a digest of all fields of all operations.
RequestDigest digest_of_batch(const std::vector<BatchOp>& ops);

}  // namespace kvstore::http
