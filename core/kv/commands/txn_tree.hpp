// Iteration over the operations of a transaction and of those nested in it.
#pragma once

#include "kv/types.hpp"

namespace kvstore::kv {

// Calls visit(op) for all operations in pre-order, then_ops before else_ops.  `txn` may be const.
template <typename AnyTxn, typename Visit>
void for_each_op(AnyTxn& txn, const Visit& visit) {
  for (auto* ops : {&txn.then_ops, &txn.else_ops}) {
    for (auto& op : *ops) {
      visit(op);
      for (auto& nested : op.nested) for_each_op(nested, visit);
    }
  }
}

// Calls visit(op, i) for each operation that ran, where results[i] is its result.  Starts at
// results[next], and returns the index after the last one used.
template <typename Visit>
size_t for_each_result(const Txn& txn, bool succeeded, const std::vector<OpResult>& results,
                       const Visit& visit, size_t next = 0) {
  for (const Op& op : succeeded ? txn.then_ops : txn.else_ops) {
    if (next == results.size()) break;
    const size_t i = next++;
    visit(op, i);
    for (const Txn& nested : op.nested)
      next = for_each_result(nested, results[i].count != 0, results, visit, next);
  }
  return next;
}

}  // namespace kvstore::kv
