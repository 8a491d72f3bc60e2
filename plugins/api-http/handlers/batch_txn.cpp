#include "handlers/batch_txn.hpp"

#include <kvstore/sdk/slice.hpp>

namespace kvstore::http {

UnitTxn::UnitTxn(const std::vector<BatchOp>& ops, const BatchUnit& unit,
                 const IdempotentRequest* idempotent) {
  then_.reserve(unit.size());
  for (const uint32_t i : unit) {
    then_.push_back(ops[i].op.to_abi());
    if (ops[i].is_conditional()) add_condition(ops[i]);
  }
  txn_.struct_size = sizeof txn_;
  txn_.then_ops = then_.data();
  txn_.then_count = static_cast<uint32_t>(then_.size());
  txn_.else_ops = lookups_.data();
  txn_.else_count = static_cast<uint32_t>(lookups_.size());
  if (idempotent != nullptr) {
    for (const kvs_compare& compare : idempotent->compares(ops[unit.front()].op.range.key)) {
      compares_.push_back(compare);
    }
  }
  txn_.compares = compares_.data();
  txn_.compare_count = static_cast<uint32_t>(compares_.size());
}

void UnitTxn::add_condition(const BatchOp& op) {
  kvs_compare compare{};
  compare.range = then_.back().range;
  compare.op = KVS_CMP_EQ;
  compare.target = op.if_absent ? uint32_t{KVS_CMP_VERSION} : uint32_t{KVS_CMP_MOD_REVISION};
  compare.number = op.if_mod_revision.value_or(0);
  compares_.push_back(compare);
  kvs_op& lookup = lookups_.emplace_back();
  lookup.kind = KVS_OP_GET;
  lookup.flags = KVS_OP_KEYS_ONLY;
  lookup.range = compare.range;
}

bool condition_held(const BatchOp& op, const kvs_op_result& lookup) {
  const uint64_t revision = lookup.item_count == 0 ? 0 : lookup.items[0].mod_revision;
  return revision == op.if_mod_revision.value_or(0);
}

RequestDigest digest_of_batch(const std::vector<BatchOp>& ops) {
  DigestBuilder digest;
  digest.add("batch").add(ops.size());
  for (const BatchOp& batch_op : ops) {
    const OpSpec& op = batch_op.op;
    digest.add(op.type->name).add(op.range.key).add(op.value);
    digest.add(op.flags).add(op.lease).add(op.ttl_ms);
    digest.add(batch_op.if_absent ? 1 : 0).add(batch_op.if_mod_revision.value_or(0));
  }
  return digest.sum();
}

}  // namespace kvstore::http
