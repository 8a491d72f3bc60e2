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

void ReturnedItems::copy(const kvs_item& item, mvccpb::KeyValue* out, bool wants_value) {
  const uint64_t omitted = wants_value ? item.value_bytes - item.value.len : 0;
  call_.reserve_memory(key_value_bytes(item) + omitted);
  to_key_value(item, out);
  if (omitted != 0) incomplete_.push_back(out);
}

Task<> ReturnedItems::complete(uint64_t before) {
  // An item is either from before the transaction or was written by it.
  for (uint64_t revision = before; revision <= before + 1; ++revision) {
    const auto is_due = [&](const mvccpb::KeyValue* item) {
      return std::max(before, static_cast<uint64_t>(item->mod_revision())) == revision;
    };
    const auto fill = [&](const Reader& reader) {
      for (mvccpb::KeyValue* item : incomplete_) {
        if (is_due(item)) item->set_value(reader.value(item->key()));
      }
    };
    if (std::ranges::none_of(incomplete_, is_due)) continue;
    co_await read_after_write(call_, revision, fill, ReadCost::kSmall);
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
