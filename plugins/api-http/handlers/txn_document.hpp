// Parses the JSON bodies of POST /txn, /batch and /writes. docs/reference/routes.md describes the
// fields.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <kvstore/sdk/requests.hpp>

#include "api/batch_plan.hpp"
#include "options.hpp"

namespace kvstore::http {

// Maximum size of a value in a transaction or batch. Larger values require PUT.
using sdk::kInlineValueBytesMax;

// The keys to which an operation or a compare applies.
struct RangeSpec {
  uint32_t kind = KVS_RANGE_KEY;
  std::string key, end;
  bool is_key() const { return kind == KVS_RANGE_KEY; }
  // Borrows this object's strings.
  kvs_range to_abi() const;
};

struct CompareSpec {
  uint32_t target = KVS_CMP_VERSION;
  uint32_t op = KVS_CMP_EQ;
  RangeSpec range;
  std::string value;    // for KVS_CMP_VALUE
  uint64_t number = 0;  // for the others
  kvs_compare to_abi() const;
};

// The ways in which an object may specify its keys.
enum class Keys : uint8_t {
  kOne,         // a key
  kOneOrRange,  // a key or a range, and "all" for every key
  kRange,       // a range; without bounds it is every key
};

// An operation as clients name it: the fields that it accepts and the form of its result.
struct OpType {
  enum class Output : uint8_t { kModRevision, kDeleted, kItem, kItems };
  std::string_view name;
  uint32_t kind;  // KVS_OP_PUT, ...
  Keys keys;
  bool has_value;  // requires a value, and accepts a lease or a TTL
  Output output;
};
// Returns null for an unknown name.
const OpType* find_op_type(std::string_view name);

struct OpSpec {
  const OpType* type = nullptr;
  RangeSpec range;
  std::string value;
  uint32_t flags = 0;   // KVS_OP_*
  uint64_t limit = 0;   // 0: none
  uint64_t lease = 0;   // 0: none
  uint64_t ttl_ms = 0;  // 0: none
  bool has(uint32_t flag) const { return (flags & flag) != 0; }
  bool writes() const { return type->kind != KVS_OP_GET; }
  // A range read requests one item more than its limit, to detect whether more items exist.
  kvs_op to_abi() const;
};

struct TxnDocument {
  std::vector<CompareSpec> compares;
  std::vector<OpSpec> then_ops, else_ops;
};

struct BatchOp {
  OpSpec op;
  std::optional<uint64_t> if_mod_revision;
  bool if_absent = false;
  bool is_conditional() const { return if_absent || if_mod_revision.has_value(); }
  api::BatchOp to_abi() const { return {op.to_abi(), if_mod_revision, if_absent}; }
};

// A put or a delete of POST /writes.
struct SeparateWrite : BatchOp {
  std::string request_id;         // empty: none
  uint64_t request_revision = 0;  // 0: none
};
inline constexpr uint64_t kSeparateWritesMax = 64;

// The result borrows the strings of `specs`.
template <typename Spec>
auto to_abi(const std::vector<Spec>& specs) {
  std::vector<decltype(specs[0].to_abi())> out;
  out.reserve(specs.size());
  for (const Spec& spec : specs) out.push_back(spec.to_abi());
  return out;
}

// These throw ApiError(400) with a message that starts with the path of the invalid field, such as
// "then[3].value". They throw ApiError(413) for a value larger than kInlineValueBytesMax.
TxnDocument parse_txn_document(std::string_view body, const Config& config);
std::vector<BatchOp> parse_batch_document(std::string_view body, const Config& config);
// With `has_raw_values`, the document is the first line, and the values follow it.
std::vector<SeparateWrite> parse_writes_document(std::string_view body, bool has_raw_values,
                                                 const Config& config);

}  // namespace kvstore::http
