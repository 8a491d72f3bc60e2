#include "native/operations.hpp"

#include <algorithm>

namespace kvstore::grpc::native {

kvs_range explicit_range_of(const v1::Range& range) {
  const kvs_range out = range_of(range);
  require(out.kind != KVS_RANGE_ALL || range.all(),
          "the key is missing; set \"all\" to select every key");
  return out;
}

kvs_compare compare_of(const v1::Compare& compare) {
  using v1::Compare;
  require(Compare::Target_IsValid(compare.target()) && compare.target() != Compare::UNSPECIFIED,
          "target: missing or unknown");
  require(Compare::Op_IsValid(compare.op()), "op: unknown value");
  kvs_compare out{};
  out.range = explicit_range_of(compare.range());
  if (compare.target() == Compare::EXISTS) {
    require(compare.has_exists() && compare.op() == Compare::EQUAL,
            "the target exists must be compared for equality with a boolean");
    require(!compare.exists() || out.range.kind == KVS_RANGE_KEY,
            "exists: must be false for a range");
    out.target = KVS_CMP_VERSION;
    out.op = compare.exists() ? KVS_CMP_GT : KVS_CMP_EQ;
    return out;
  }
  require(compare.target() == Compare::VALUE ? compare.has_value() : compare.has_number(),
          "the operand is missing, or does not suit the target");
  // Both enums have the order of KVS_CMP_*.
  out.target = static_cast<uint32_t>(compare.target());
  out.op = KVS_CMP_EQ + static_cast<uint32_t>(compare.op());
  out.value = sdk::slice(compare.value());
  out.number = compare.number();
  return out;
}

// The engine rejects flags and lifetimes that do not suit the kind of operation.
kvs_op op_of(const v1::Operation& operation) {
  using v1::Operation;
  const Operation::Kind kind = operation.op();
  require(Operation::Kind_IsValid(kind) && kind != Operation::UNSPECIFIED,
          "op: must be put, delete, get or range");
  kvs_op op{};
  op.kind = kind == Operation::PUT      ? KVS_OP_PUT
            : kind == Operation::DELETE ? KVS_OP_DELETE
                                        : KVS_OP_GET;
  op.range =
      kind == Operation::RANGE ? range_of(operation.range()) : explicit_range_of(operation.range());
  const bool is_key = op.range.kind == KVS_RANGE_KEY;
  require(kind == Operation::DELETE || is_key != (kind == Operation::RANGE),
          "put and get take a single key, and range does not");
  require(operation.has_value() == (kind == Operation::PUT && !operation.keep_value()),
          "value: required for a put without keep_value, and not allowed otherwise");
  require(kind == Operation::RANGE ||
              !(operation.count_only() || operation.reverse() || operation.total()),
          "only range takes count_only, reverse and total");
  require(operation.limit() <= api::kChangedKeysMax, "limit: must be at most 10000");
  require(operation.limit() == 0 || !(is_key || operation.count_only()),
          "limit: cannot be combined with key or count_only");
  if (operation.prev()) op.flags |= KVS_OP_PREV;
  if (operation.keys_only()) op.flags |= KVS_OP_KEYS_ONLY;
  if (operation.count_only()) op.flags |= KVS_OP_COUNT_ONLY;
  if (operation.reverse()) op.flags |= KVS_OP_REVERSE;
  if (operation.total()) op.flags |= KVS_OP_TOTAL;
  if (operation.keep_value()) op.flags |= KVS_OP_KEEP_VALUE;
  if (operation.keep_lease()) op.flags |= KVS_OP_KEEP_LEASE;
  op.value = sdk::slice(operation.value());
  op.lease = operation.lease();
  op.ttl_ms = operation.ttl_ms();
  // One extra item shows whether there are more.
  op.limit = operation.limit() + (kind == Operation::RANGE && operation.limit() != 0 ? 1 : 0);
  return op;
}

void copy_result(const kvs_op& op, const kvs_result& result, size_t index,
                 v1::OperationResult* out) {
  const kvs_op_result& own = result.ops[index];
  const bool reads = op.kind == KVS_OP_GET;
  const uint64_t count = reads && op.limit != 0 ? std::min(own.count, op.limit - 1) : own.count;
  for (uint64_t i = 0; i < std::min(count, own.item_count); ++i) {
    copy_item(own.items[i], (op.flags & KVS_OP_KEYS_ONLY) == 0, out->add_items());
  }
  out->set_count(count);
  out->set_more(count < own.count);
  if ((op.flags & KVS_OP_TOTAL) != 0) out->set_total(own.count);
  if (op.kind == KVS_OP_PUT) out->set_mod_revision(result.revision);
  const bool wants_items =
      reads ? (op.flags & KVS_OP_COUNT_ONLY) == 0 : (op.flags & KVS_OP_PREV) != 0;
  out->set_omitted(result.replayed == KVS_REPLAYED_SHORTENED && wants_items && count != 0 &&
                   own.item_count == 0);
}

}  // namespace kvstore::grpc::native
