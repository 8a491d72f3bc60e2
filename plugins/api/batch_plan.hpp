// Orders the operations of a batch and groups them into transactions.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include <kvstore/abi/api.h>
#include <kvstore/sdk/slice.hpp>

namespace kvstore::api {

// A put, a delete or a get of one key.
struct BatchOp {
  kvs_op op{};
  std::optional<uint64_t> if_mod_revision{};
  bool if_absent = false;

  std::string_view key() const { return sdk::view(op.range.key); }
  bool writes() const { return op.kind != KVS_OP_GET; }
  bool is_conditional() const { return if_absent || if_mod_revision.has_value(); }
};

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
  size_t concurrency = 64;              // of transactions
  bool is_separate = false;             // each operation, even a get, is a transaction of its own
};
// If one condition fails, the lookups for all of them must fit into the 4 KiB that are stored for a
// replay.
inline constexpr BatchBounds kIdempotentBatchBounds{.conditional_ops_max = 64};

// Splits a batch into waves. Waves run sequentially, so operations on the same key take effect in
// list order. Within a wave:
// - Unconditional writes share transactions.
// - Conditional writes share transactions only with each other.
// - A write with `prev` has its own transaction, because an oversized item would make the other
//   operations fail.
std::vector<BatchWave> plan_batch(std::span<const BatchOp> ops, const BatchBounds& bounds);

}  // namespace kvstore::api
