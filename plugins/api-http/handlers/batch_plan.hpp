// Orders the operations of a batch and groups them into transactions.
#pragma once

#include <cstdint>
#include <vector>

#include "handlers/txn_document.hpp"

namespace kvstore::http {

// The operations of one transaction, as indexes into the batch.
using BatchUnit = std::vector<uint32_t>;

// One stage of a batch. Its writes run concurrently, and its reads run after them.
struct BatchWave {
  std::vector<BatchUnit> writes;
  std::vector<uint32_t> gets;
};

struct BatchBounds {
  uint64_t unit_ops_max = 128;
  uint64_t conditional_ops_max = 1;     // conditional writes per transaction
  uint64_t unit_bytes_max = 512 << 10;  // keys and values; a single operation may exceed it
};

// Splits a batch into waves. Waves run sequentially, so operations on the same key take effect in
// list order. Within a wave:
// - Unconditional writes share transactions.
// - Conditional writes share transactions only with each other.
// - A write with `prev` has its own transaction, because an oversized item would make the other
//   operations fail.
std::vector<BatchWave> plan_batch(const std::vector<BatchOp>& ops, const BatchBounds& bounds);

}  // namespace kvstore::http
