#include "runtime/engine_convert.hpp"

#include <fmt/format.h>

#include "plugin/slice.hpp"

namespace kvstore::node::runtime {
namespace {

std::string copy(const kvs_slice& s) {
  return std::string(plugin::to_bytes(s));
}

Status check_key(const std::string& key, const EngineLimits& limits, const char* what) {
  if (key.empty()) return {Code::kInvalid, std::string(what) + " is empty"};
  if (key.size() > limits.key_bytes_max) {
    return {Code::kInvalid, fmt::format("{} has {} bytes, the limit is {}", what, key.size(),
                                        limits.key_bytes_max)};
  }
  return Status();
}

Result<kv::Compare> compare_from_abi(const kvs_compare& c, const EngineLimits& limits) {
  if (c.target < KVS_CMP_VALUE || c.target > KVS_CMP_LEASE) {
    return Status(Code::kUnsupported, fmt::format("unknown compare target {}", c.target));
  }
  if (c.op < KVS_CMP_EQ || c.op > KVS_CMP_GT) {
    return Status(Code::kUnsupported, fmt::format("unknown compare operator {}", c.op));
  }
  Result<kv::Range> range = range_from_abi(c.range, limits);
  if (!range) return range.status();
  kv::Compare out;
  out.target = static_cast<kv::Compare::Target>(c.target);
  out.op = static_cast<kv::Compare::Op>(c.op);
  out.range = std::move(*range);
  out.value = copy(c.value);
  out.number = c.number;
  return out;
}

Result<kv::Op> op_from_abi(const kvs_op& op, const EngineLimits& limits) {
  if (op.kind == 0 || op.kind > kv::kOpKindMax) {
    return Status(Code::kUnsupported, fmt::format("unknown operation kind {}", op.kind));
  }
  Result<kv::Range> range = range_from_abi(op.range, limits);
  if (!range) return range.status();
  kv::Op out;
  out.kind = static_cast<kv::Op::Kind>(op.kind);
  out.flags = op.flags;
  out.range = std::move(*range);
  out.limit = op.limit;
  out.lease = op.lease;
  out.ttl_ms = op.ttl_ms;
  if (kv::traits_of(out.kind).stores_value) {
    if (out.range.kind != kv::Range::Kind::kKey) {
      return Status(Code::kInvalid, "a put needs a single key");
    }
    if (op.value.len > kv::kPartBytes) {
      return Status(Code::kInvalid, "a value larger than 1 MiB must be sent as an upload");
    }
    out.value = copy(op.value);
  }
  return out;
}

Status ops_from_abi(const kvs_op* ops, uint32_t count, const EngineLimits& limits,
                    std::vector<kv::Op>* out) {
  if (count > limits.txn_ops_max) {
    return {Code::kInvalid,
            fmt::format("{} operations in one branch, the limit is {}", count, limits.txn_ops_max)};
  }
  out->reserve(count);
  for (uint32_t i = 0; i < count; ++i) {
    Result<kv::Op> op = op_from_abi(ops[i], limits);
    if (!op) return op.status();
    out->push_back(std::move(*op));
  }
  return Status();
}

}  // namespace

Result<kv::Range> range_from_abi(const kvs_range& range, const EngineLimits& limits) {
  if (range.kind > KVS_RANGE_ALL) {
    return Status(Code::kUnsupported, fmt::format("unknown range kind {}", range.kind));
  }
  kv::Range out;
  out.kind = static_cast<kv::Range::Kind>(range.kind);
  out.key = copy(range.key);
  out.end = copy(range.end);
  if (out.kind == kv::Range::Kind::kKey) {
    if (Status s = check_key(out.key, limits, "the key"); !s.ok()) return s;
  } else if (out.key.size() > limits.key_bytes_max + 1 ||
             out.end.size() > limits.key_bytes_max + 1) {
    return Status(Code::kInvalid,
                  fmt::format("a range bound has more than {} bytes", limits.key_bytes_max));
  }
  return out;
}

uint64_t txn_bytes(const kv::Txn& txn) {
  uint64_t bytes = 0;
  for (const kv::Compare& c : txn.compares)
    bytes += c.range.key.size() + c.range.end.size() + c.value.size() + 32;
  for (const auto* ops : {&txn.then_ops, &txn.else_ops}) {
    for (const kv::Op& op : *ops)
      bytes += op.range.key.size() + op.range.end.size() + op.value.size() + 32;
  }
  return bytes;
}

Result<kv::Txn> txn_from_abi(const kvs_txn& txn, const EngineLimits& limits) {
  kv::Txn out;
  if (txn.compare_count > limits.txn_ops_max) {
    return Status(Code::kInvalid, fmt::format("{} compares, the limit is {}", txn.compare_count,
                                              limits.txn_ops_max));
  }
  for (uint32_t i = 0; i < txn.compare_count; ++i) {
    Result<kv::Compare> compare = compare_from_abi(txn.compares[i], limits);
    if (!compare) return compare.status();
    out.compares.push_back(std::move(*compare));
  }
  if (Status s = ops_from_abi(txn.then_ops, txn.then_count, limits, &out.then_ops); !s.ok())
    return s;
  if (Status s = ops_from_abi(txn.else_ops, txn.else_count, limits, &out.else_ops); !s.ok())
    return s;
  // The slack lets a single value of kPartBytes pass together with its key and other overhead.
  constexpr uint64_t kSlack = 64 << 10;
  if (txn_bytes(out) > limits.txn_bytes_max + kSlack) {
    return Status(
        Code::kInvalid,
        fmt::format("the transaction is larger than {} bytes: send large values as uploads",
                    limits.txn_bytes_max));
  }
  return out;
}

ResultArrays::ResultArrays(const kv::CommandResult& result) {
  size_t total = 0;
  for (const kv::OpResult& op : result.ops) total += op.items.size();
  items_.reserve(total);  // the ops point into it
  ops_.reserve(result.ops.size());
  for (const kv::OpResult& op : result.ops) {
    kvs_op_result out{};
    out.kind = static_cast<uint32_t>(op.kind);
    out.flags = op.flags;
    out.items = items_.data() + items_.size();
    out.item_count = op.items.size();
    out.count = op.count;
    for (const kv::Item& item : op.items) items_.push_back(item_to_abi(item));
    ops_.push_back(out);
  }
}

}  // namespace kvstore::node::runtime
