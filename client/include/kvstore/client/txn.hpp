// Argument and result types for transactions, batches and key ranges.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <kvstore/client/result.hpp>
#include <kvstore/client/types.hpp>

namespace kvstore::client {

// A single key or a range of keys in byte order.
struct KeyRange {
  enum class Kind { kKey, kPrefix, kBetween, kAll };
  Kind kind = Kind::kKey;
  std::string key;  // the key, the prefix, or the first key
  std::string end;  // kBetween: the exclusive end; empty means unbounded

  static KeyRange of_key(std::string key) { return {Kind::kKey, std::move(key), {}}; }
  // `prefix` must not be empty.
  static KeyRange of_prefix(std::string prefix) { return {Kind::kPrefix, std::move(prefix), {}}; }
  // At least one of `start` and `end` must be non-empty.
  static KeyRange between(std::string start, std::string end) {
    return {Kind::kBetween, std::move(start), std::move(end)};
  }
  static KeyRange all() { return {Kind::kAll, {}, {}}; }
};

// A transaction condition, which must hold for every key in the range.  For a missing key, all
// numeric targets are 0 and the value is unequal to every value.
struct Compare {
  enum class Target { kValue, kModRevision, kCreateRevision, kVersion, kLease, kExists };
  enum class Op { kEqual, kNotEqual, kLess, kGreater };
  KeyRange range;
  Target target = Target::kModRevision;
  Op op = Op::kEqual;
  std::string value;    // kValue
  uint64_t number = 0;  // the other targets
  bool exists = true;   // kExists, with op kEqual; a range allows only false (it is empty)

  static Compare mod_revision(std::string key, uint64_t number, Op op = Op::kEqual) {
    Compare out;
    out.range = KeyRange::of_key(std::move(key));
    out.op = op;
    out.number = number;
    return out;
  }
  static Compare value_of(std::string key, std::string value, Op op = Op::kEqual) {
    Compare out;
    out.range = KeyRange::of_key(std::move(key));
    out.target = Target::kValue;
    out.op = op;
    out.value = std::move(value);
    return out;
  }
  static Compare existence(KeyRange range, bool exists) {
    Compare out;
    out.range = std::move(range);
    out.target = Target::kExists;
    out.exists = exists;
    return out;
  }
};

// One operation in a transaction or batch.  Values are limited to 1 MiB.
struct Operation {
  enum class Kind { kPut, kDelete, kGet, kRange };
  Kind kind = Kind::kGet;
  KeyRange range;           // must be a single key for kPut, for kGet and in a batch
  std::string value;        // kPut
  bool prev = false;        // kPut, kDelete: return the previous items
  bool keys_only = false;   // items without values
  bool count_only = false;  // kRange: return only the count
  bool reverse = false;     // kRange: descending key order
  uint64_t limit = 0;       // kRange, kDelete of a range: maximum keys; 0: no limit
  Lifetime lifetime;        // kPut
  Condition condition;      // batches only: condition for a put or delete

  static Operation put(std::string key, std::string value, const Lifetime& lifetime = {}) {
    Operation out;
    out.kind = Kind::kPut;
    out.range = KeyRange::of_key(std::move(key));
    out.value = std::move(value);
    out.lifetime = lifetime;
    return out;
  }
  static Operation del(KeyRange range) {
    Operation out;
    out.kind = Kind::kDelete;
    out.range = std::move(range);
    return out;
  }
  static Operation del(std::string key) { return del(KeyRange::of_key(std::move(key))); }
  static Operation get(std::string key) {
    Operation out;
    out.range = KeyRange::of_key(std::move(key));
    return out;
  }
  static Operation get_range(KeyRange range) {
    Operation out;
    out.kind = Kind::kRange;
    out.range = std::move(range);
    return out;
  }
};

// Runs then_ops if all compares hold, and else_ops otherwise, atomically at one revision.  By
// default, servers allow 128 compares, 128 operations per branch and 1 MiB in total.
struct Txn {
  std::vector<Compare> compares;
  std::vector<Operation> then_ops, else_ops;
};

struct OperationResult {
  std::vector<Item> items;     // the items read, or the previous items if `prev` was set
  uint64_t count = 0;          // keys read or deleted
  bool more = false;           // kRange: the result was truncated by the limit
  bool omitted = false;        // replayed response: the items were not retained
  uint64_t mod_revision = 0;   // kPut: the key's new mod_revision
  bool replayed = false;       // batch: executed by an earlier attempt with the same id
  std::optional<Error> error;  // batch: the operation failed, or its outcome is unknown
};

struct TxnResult {
  bool succeeded = false;  // every compare held
  uint64_t revision = 0;
  std::vector<OperationResult> results;  // one per operation of the branch that ran
  std::string json;                      // the raw response body
  ResponseInfo info;
};

struct BatchResult {
  std::vector<OperationResult> results;  // one per operation, in order
  uint64_t failed = 0;                   // number of results with an error
  uint64_t revision = 0;
  std::string json;
  ResponseInfo info;
};

struct DeleteRangeOptions {
  // Called between chunks with the number of keys deleted so far.  Return false to stop the call
  // with kCancelled.
  std::function<bool(uint64_t deleted)> on_progress;
  // As for put(), but limited to 1..100 characters.  A retry with the same id resumes where the
  // call stopped.  If the call had completed, the retry deletes nothing.
  RequestId request{};
};

struct DeleteRangeResult {
  uint64_t deleted = 0;
  ResponseInfo info;
};

struct CompactResult {
  uint64_t compacted_revision = 0;  // the oldest readable revision
  std::string json;
  ResponseInfo info;
};

}  // namespace kvstore::client
