#include "runtime/engine/engine_convert.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "kv/commands/validate.hpp"
#include "plugin/slice.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint32_t kCallFlags = KVS_CALL_NO_FORWARD | KVS_CALL_SECURE | KVS_CALL_MORE;
// The flags of all kinds of operations. validate_txn() checks that they suit the kind.
constexpr uint32_t kOpFlags = [] {
  uint32_t all = 0;
  for (const kv::OpTraits& traits : kv::kOpTraits) all |= traits.flags;
  return all;
}();

std::string copy(const kvs_slice& s) {
  return std::string(plugin::to_bytes(s));
}

Status oversized_key(const std::string& key, uint64_t key_bytes_max) {
  return invalid(fmt::format("the key has {} bytes, the limit is {}", key.size(), key_bytes_max));
}

Result<kv::Compare> compare_from_abi(const kvs_compare& c) {
  if (c.target < KVS_CMP_VALUE || c.target > KVS_CMP_LEASE)
    return unknown_value("kvs_compare.target", c.target);
  if (c.op < KVS_CMP_EQ || c.op > KVS_CMP_GT) return unknown_value("kvs_compare.op", c.op);
  if ((c.flags & ~uint32_t{KVS_CMP_ABSENT_AS_ZERO}) != 0)
    return unknown_flags("kvs_compare.flags", c.flags, KVS_CMP_ABSENT_AS_ZERO);
  Result<kv::Range> range = range_from_abi(c.range);
  if (!range) return range.status();
  kv::Compare out;
  out.target = static_cast<kv::Compare::Target>(c.target);
  out.op = static_cast<kv::Compare::Op>(c.op);
  out.range = std::move(*range);
  out.value = copy(c.value);
  out.number = c.number;
  out.absent_as_zero = (c.flags & KVS_CMP_ABSENT_AS_ZERO) != 0;
  return out;
}

Result<kv::Op> op_from_abi(const kvs_op& op, const EngineLimits& limits) {
  if (op.kind == 0 || op.kind > kv::kOpKindMax) return unknown_value("kvs_op.kind", op.kind);
  Result<kv::Range> range = range_from_abi(op.range);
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
    if (out.range.key.size() > limits.key_bytes_max)
      return oversized_key(out.range.key, limits.key_bytes_max);
    if (op.value.len > kv::kPartBytes) {
      return Status(Code::kInvalid, "a value larger than 1 MiB must be sent as an upload");
    }
    out.value = copy(op.value);
  }
  return out;
}

// Converts a transaction and those nested in it. Stops as soon as a limit is exceeded.
class TxnConverter {
 public:
  TxnConverter(const EngineLimits& limits, AttachUpload attach)
      : limits_(limits), attach_(attach) {}

  // `ops_max` limits each of the three lists.
  Status convert(const kvs_txn& txn, uint64_t ops_max, kv::Txn* out) {
    if (txn.flags != 0) return unknown_flags("kvs_txn.flags", txn.flags, 0);
    if (txn.compare_count > ops_max)
      return invalid(fmt::format("{} compares, the limit is {}", txn.compare_count, ops_max));
    const uint32_t longest = std::max({txn.compare_count, txn.then_count, txn.else_count});
    if (longest > ops_max)
      return invalid(fmt::format("{} operations in one branch, the limit is {}", longest, ops_max));
    for (uint32_t i = 0; i < txn.compare_count; ++i) {
      Result<kv::Compare> compare = compare_from_abi(txn.compares[i]);
      if (!compare) return compare.status();
      if (Status s = charge(compare->range, compare->value); !s.ok()) return s;
      out->compares.push_back(std::move(*compare));
    }
    const uint64_t left = ops_max - longest;
    if (Status s = branch(txn.then_ops, txn.then_count, left, &out->then_ops); !s.ok()) return s;
    return branch(txn.else_ops, txn.else_count, left, &out->else_ops);
  }

 private:
  Status branch(const kvs_op* ops, uint32_t count, uint64_t nested_ops_max,
                std::vector<kv::Op>* out) {
    out->reserve(count);
    for (uint32_t i = 0; i < count; ++i) {
      if ((ops[i].flags & ~kOpFlags) != 0)
        return unknown_flags("kvs_op.flags", ops[i].flags, kOpFlags);
      Result<kv::Op> op =
          ops[i].kind == KVS_OP_TXN ? nested(ops[i], nested_ops_max) : op_from_abi(ops[i], limits_);
      if (!op) return op.status();
      if (Status s = charge(op->range, op->value); !s.ok()) return s;
      out->push_back(std::move(*op));
      if (ops[i].upload == nullptr) continue;
      if (Status s = attach_(ops[i].upload, &out->back()); !s.ok()) return s;
    }
    return Status();
  }

  Result<kv::Op> nested(const kvs_op& op, uint64_t ops_max) {
    if (op.txn == nullptr || op.flags != 0 || op.upload != nullptr)
      return invalid("a nested transaction needs `txn`, and takes no flags or upload");
    if (++depth_ > kv::kTxnDepthMax) return kv::nested_too_deeply();
    Result<kvs_txn> txn = struct_from_abi(op.txn, "kvs_txn");
    if (!txn) return txn.status();
    kv::Op out;
    out.kind = kv::Op::Kind::kTxn;
    if (Status s = convert(*txn, ops_max, &out.nested.emplace_back()); !s.ok()) return s;
    --depth_;
    return out;
  }

  Status charge(const kv::Range& range, const std::string& value) {
    constexpr uint64_t kEntryBytes = 32;
    // The slack lets a single value of kPartBytes pass together with its key and other overhead.
    constexpr uint64_t kSlack = 64 << 10;
    bytes_ += range.key.size() + range.end.size() + value.size() + kEntryBytes;
    if (bytes_ <= limits_.txn_bytes_max + kSlack) return Status();
    return invalid(
        fmt::format("the transaction is larger than {} bytes: send large values as uploads",
                    limits_.txn_bytes_max));
  }

  const EngineLimits& limits_;
  AttachUpload attach_;
  uint64_t bytes_ = 0;
  uint32_t depth_ = 0;
};

}  // namespace

Status unknown_value(const char* field, uint32_t value) {
  return {Code::kUnsupported, fmt::format("{}: unknown value {}", field, value)};
}

Status unknown_flags(const char* field, uint32_t flags, uint32_t known) {
  return {Code::kUnsupported, fmt::format("{}: unsupported flags {:#x}", field, flags & ~known)};
}

Result<kvs_call> call_from_abi(const kvs_call* call) {
  Result<kvs_call> c = struct_from_abi(call, "kvs_call");
  if (!c) return c;
  if ((c->flags & ~kCallFlags) != 0) c = unknown_flags("kvs_call.flags", c->flags, kCallFlags);
  return c;
}

Result<kvs_call> optional_call_from_abi(const kvs_call* call) {
  if (call == nullptr) return kvs_call{};
  return call_from_abi(call);
}

Result<kv::Range> range_from_abi(const kvs_range& range, uint64_t key_bytes_max) {
  if (range.kind > KVS_RANGE_ALL) return unknown_value("kvs_range.kind", range.kind);
  kv::Range out;
  out.kind = static_cast<kv::Range::Kind>(range.kind);
  out.key = copy(range.key);
  out.end = copy(range.end);
  if (out.kind == kv::Range::Kind::kKey) {
    if (out.key.empty()) return invalid("the key is empty");
    if (out.key.size() > key_bytes_max + 1) return oversized_key(out.key, key_bytes_max);
  } else if (out.key.size() > key_bytes_max + 1 || out.end.size() > key_bytes_max + 1) {
    return Status(Code::kInvalid,
                  fmt::format("a range bound has more than {} bytes", key_bytes_max));
  }
  return out;
}

Result<kv::Txn> txn_from_abi(const kvs_txn& txn, const EngineLimits& limits, AttachUpload attach) {
  kv::Txn out;
  Status status = TxnConverter(limits, attach).convert(txn, limits.txn_ops_max, &out);
  if (!status.ok()) return status;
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

kvs_event event_to_abi(const kv::ChangeView& change) {
  kvs_event event{};
  event.kind = change.kind == kv::ChangeView::Kind::kPut ? KVS_EVENT_PUT : KVS_EVENT_DELETE;
  event.flags = change.more_of_revision ? uint32_t{KVS_EVENT_MORE} : 0u;
  event.now = item_to_abi(change.now);
  event.revision = change.revision;
  return event;
}

kvs_origin origin_to_abi(const kv::Origin& origin, const kv::auth::Rules& rules) {
  kvs_origin out{};
  out.struct_size = sizeof out;
  out.flags = origin.expired ? uint32_t{KVS_ORIGIN_EXPIRED} : 0u;
  out.time_ms = origin.time_ms;
  out.user_id = origin.user;
  if (const auto* user = rules.user(origin.user)) out.user = plugin::to_slice(user->name);
  // Only the audit log has its name.  No user has a colon in the name.
  if (kv::auth::is_subject_id(origin.user)) out.user = plugin::to_slice(Bytes("outside:subject"));
  return out;
}

}  // namespace kvstore::node::runtime
