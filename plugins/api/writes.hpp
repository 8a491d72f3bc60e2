// Writes that take more than a plain transaction: conditions, large values and large ranges.
//
// A request id can be retried over any protocol and on any version, so the transactions that are
// built here must never change.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/engine.hpp"
#include "api/error.hpp"
#include "api/idempotent_request.hpp"

namespace kvstore::api {

// The engine changes at most this many keys in one transaction.
inline constexpr uint64_t kChangedKeysMax = 10'000;

// An operation on one key.  If a condition fails, the transaction only looks up the key.
class KeyTxn {
 public:
  // With `reads_back`, a second result has the key's versions after the operation.
  explicit KeyTxn(const kvs_op& op, bool reads_back = false)
      : ops_{op, sdk::key_op(KVS_OP_GET, sdk::view(op.range.key), KVS_OP_KEYS_ONLY)},
        reads_back_(reads_back) {}

  // These add a condition.  `target` and `relation` are KVS_CMP_*.
  void require(uint32_t target, uint32_t relation, uint64_t number);
  void require_absent() { require(KVS_CMP_VERSION, KVS_CMP_EQ, 0); }
  void require_present() { require(KVS_CMP_VERSION, KVS_CMP_GT, 0); }
  void require_revision(uint64_t mod_revision);

  kvs_op& op() { return ops_[0]; }
  // Returns true if the result tells something about the key's previous state.
  bool reads() const { return (ops_[0].flags & KVS_OP_PREV) != 0 || !compares_.empty(); }
  // Refers to this object.
  kvs_txn get() const;

 private:
  std::array<kvs_op, 2> ops_;
  bool reads_back_;
  std::vector<kvs_compare> compares_;
};

// Returns the error for a condition that did not hold.  ops[index] has looked up its key.
ApiError failed_condition(const kvs_result& result, size_t index = 0);
// Throws ApiError(500) unless the engine returned one result for each operation.
void check_op_count(const kvs_result& result, size_t count);

// Collects the value of a put.  One above sdk::kInlineValueBytesMax is uploaded as it arrives, so
// only one part is in memory.  Keep the writer until the put has completed.
class ValueWriter {
 public:
  // Borrows `key`.  `reads` is true if the put also needs the permission to read it.  `total_bytes`
  // is 0 if the size is unknown.
  ValueWriter(Call& call, const kvs_call& caller, std::string_view key, bool reads,
              uint64_t total_bytes)
      : call_(call), caller_(caller), key_(key), reads_(reads), total_bytes_(total_bytes) {}

  // Checks the permission, and begins the upload.  append() calls it when necessary.
  Task<> open();
  // If `bytes` is the whole value, it is borrowed.
  Task<> append(std::string_view bytes, bool is_last);
  // Makes it the value of `put`, after the last append().
  void attach(kvs_op* put) const;

 private:
  Call& call_;
  const kvs_call caller_;
  const std::string_view key_;
  const bool reads_;
  const uint64_t total_bytes_;
  sdk::Upload upload_{nullptr, nullptr};
  std::string part_;        // not yet written
  std::string_view whole_;  // without an upload
};

// Deletes a range in steps, each of which fits into one transaction.
//
// With an IdempotentRequest, each step takes effect once.  A retry replays the results of the
// completed steps and continues after them.  A step is cancelled before a smaller one replaces it,
// so every attempt uses the same sizes.
//
// With only a request id in the call, there can be just one step.  All its sizes share the id, so
// at most one takes effect, and a retry finds it by trying each in turn.
class RangeDelete {
 public:
  // `op` is a KVS_OP_DELETE.  With `is_atomic`, a range that is too large is an error.
  explicit RangeDelete(const kvs_op& op, const IdempotentRequest* idempotent = nullptr,
                       bool is_atomic = false)
      : op_(op), idempotent_(idempotent), is_atomic_(is_atomic) {}

  // Runs the next step, with a lower limit if its keys hold too much data.  A step with a lowered
  // limit returns previous items without their values.  Returns true if keys may remain.
  Task<bool> step(Call& call, kvs_call caller, OnResult on_result);

 private:
  kvs_op op_;
  const IdempotentRequest* const idempotent_;
  const bool is_atomic_;
  uint64_t number_ = 0, shrunk_ = 0;  // these identify the current step
};

}  // namespace kvstore::api
