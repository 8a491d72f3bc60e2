// Conversions between the C structs of the API and the types of the state machine.
#pragma once

#include <string>
#include <vector>

#include <kvstore/abi/api.h>

#include "base/status.hpp"
#include "kv/read/reader.hpp"
#include "kv/types.hpp"
#include "runtime/engine_limits.hpp"

namespace kvstore::node::runtime {

// Returns INVALID or UNSUPPORTED, naming the field, if the limits or the data model are violated.
// An op with an upload gets an empty value; the caller attaches the upload.
Result<kv::Txn> txn_from_abi(const kvs_txn& txn, const EngineLimits& limits);
Result<kv::Range> range_from_abi(const kvs_range& range, const EngineLimits& limits);

// Returns the size of a transaction as charged against budgets and txn_bytes_max.
uint64_t txn_bytes(const kv::Txn& txn);

// The arrays of a kvs_result, borrowed from a CommandResult that must outlive it.
class ResultArrays {
 public:
  explicit ResultArrays(const kv::CommandResult& result);
  const kvs_op_result* ops() const { return ops_.data(); }
  uint32_t count() const { return static_cast<uint32_t>(ops_.size()); }

 private:
  std::vector<kvs_item> items_;
  std::vector<kvs_op_result> ops_;
};

kvs_item item_to_abi(const kv::ItemView& item);

}  // namespace kvstore::node::runtime
