#include "etcd/write.hpp"

#include <algorithm>

namespace kvstore::grpc::etcd {

void check_size(const Call& call, const Message& request) {
  if (request.ByteSizeLong() > call.context().options.max_request_bytes) {
    throw etcd_error(Code::kInvalidArgument, "request is too large");
  }
}

kvs_op to_op(const pb::PutRequest& request) {
  kvs_op op{};
  op.kind = KVS_OP_PUT;
  if (request.prev_kv()) op.flags |= KVS_OP_PREV;
  if (request.ignore_value()) op.flags |= KVS_OP_KEEP_VALUE;
  if (request.ignore_lease()) op.flags |= KVS_OP_KEEP_LEASE;
  op.range.key = sdk::slice(request.key());
  op.value = sdk::slice(request.value());
  op.lease = static_cast<uint64_t>(request.lease());
  return op;
}

kvs_op to_op(const pb::DeleteRangeRequest& request) {
  kvs_op op{};
  op.kind = KVS_OP_DELETE;
  if (request.prev_kv()) op.flags = KVS_OP_PREV;
  op.range = to_engine_range(request.key(), request.range_end());
  return op;
}

void ReturnedItems::copy(const kvs_item& item, mvccpb::KeyValue* out, Value value) {
  call_.reserve_memory(key_value_bytes(item));
  to_key_value(item, out);
  if (value != Value::kUnwanted && item.value.len != item.value_bytes)
    incomplete_.push_back({out, item.value_bytes, late_ != nullptr && value == Value::kMayBeLate});
}

void ReturnedItems::fill(const Reader& reader, const Incomplete& one) {
  // No client gets the response.  An exception would stop a DeleteRange between its steps.
  if (call_.is_cancelled()) return;
  if (one.may_be_late && !late_->has_room(one.value_bytes))
    return late_->defer(one.item, one.value_bytes, reader.revision());
  call_.reserve_memory(one.value_bytes);
  one.item->set_value(reader.value(one.item->key()));
}

Task<> ReturnedItems::complete(uint64_t before) {
  // An item is either from before the transaction or was written by it.
  for (uint64_t revision = before; revision <= before + 1; ++revision) {
    const auto is_due = [&](const Incomplete& one) {
      return std::max(before, static_cast<uint64_t>(one.item->mod_revision())) == revision;
    };
    const auto fill_due = [&](Reader& reader) {
      for (const Incomplete& one : incomplete_) {
        if (is_due(one)) fill(reader, one);
      }
      if (late_ != nullptr) late_->keep(&reader);
    };
    if (std::ranges::none_of(incomplete_, is_due)) continue;
    co_await read_after_write(call_, revision, fill_due, ReadCost::kSmall);
  }
}

Task<> read_after_write(Call& call, uint64_t revision, api::OnReader fn, ReadCost cost) {
  kvs_read_options options = read_options(KVS_READ_STALE, revision);
  options.min_revision = revision;
  try {
    co_await read(call, options, fn, cost);
  } catch (EngineError& error) {
    error.may_have_committed = true;
    throw;
  }
}

}  // namespace kvstore::grpc::etcd
