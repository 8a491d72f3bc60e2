#include "pending_write.hpp"

#include <kvstore/sdk/slice.hpp>

namespace kvstore::storage_leveldb {

void PendingWrite::add(std::span<const kvs_kv_op> ops, bool may_separate) {
  layers_.active->prefetch(ops);
  for (size_t i = 0; i < ops.size(); ++i) {
    const kvs_kv_op& op = ops[i];
    if (op.kind != KVS_KV_PUT) {
      record(op);
    } else if (i + 1 < ops.size() && ops[i + 1].kind == KVS_KV_APPEND_STORED) {
      put(op.table, op.key, with_stored(sdk::view(op.value), ops[++i], may_separate));
    } else {
      put(op.table, op.key, values_.add(sdk::view(op.value), may_separate));
    }
  }
}

// Returns what to store for `prefix` followed by the value of the source's key.
std::string_view PendingWrite::with_stored(std::string_view prefix, const kvs_kv_op& source,
                                           bool may_separate) {
  const std::string_view stored =
      cache_.get(layers_, source.table, sdk::view(source.key)).value_or("");
  const ValueList& list = *values_.list();
  if (const auto reference = list.parse(stored)) return list.encode(prefix, *reference, &encoded_);
  return values_.add(joined_.emplace_back(prefix).append(stored), may_separate);
}

void PendingWrite::move(uint32_t table, std::string_view key, std::string_view stored,
                        std::string_view body) {
  if (layers_.get_stored(table, key, &scratch_) != stored) return;
  put(table, sdk::slice(key), values_.add_stored(*values_.list()->parse(stored), body));
}

void PendingWrite::put(uint32_t table, const kvs_slice& key, std::string_view stored) {
  record({KVS_KV_PUT, table, key, sdk::slice(stored)});
}

void PendingWrite::record(const kvs_kv_op& op) {
  layers_.active->add({&op, 1}, layers_.sequence);
  cache_.on_write(op);
}

}  // namespace kvstore::storage_leveldb
