#include "etcd/late_reads.hpp"

#include <algorithm>
#include <utility>

#include "etcd/range.hpp"

namespace kvstore::grpc::etcd {
namespace {

template <typename Request>
bool covers_key(const Request& request, std::string_view key) {
  const kvs_range range = to_engine_range(request.key(), request.range_end());
  if (range.kind == KVS_RANGE_KEY) return key == request.key();
  return key >= request.key() && (range.kind == KVS_RANGE_FROM || key < request.range_end());
}

}  // namespace

void LateReads::add(const pb::DeleteRangeRequest& deletion) {
  std::erase_if(puts_, [&](const auto& put) { return covers_key(deletion, put.first); });
  deletions_.push_back(&deletion);
}

bool LateReads::is_deleted(std::string_view key) const {
  return std::ranges::any_of(deletions_, [key](const auto* one) { return covers_key(*one, key); });
}

// The history lacks this version if the transaction deletes it again.
void LateReads::version_after(const pb::PutRequest& put, mvccpb::KeyValue* out) const {
  const auto revision = static_cast<int64_t>(before_.revision() + 1);
  out->set_key(put.key());
  out->set_create_revision(revision);
  if (!is_deleted(put.key())) {
    scan_all(call_, before_, to_engine_range(put.key(), ""),
             put.ignore_value() ? 0 : uint32_t{KVS_OP_KEYS_ONLY}, 0,
             [out](const kvs_item& item) { to_key_value(item, out); });
  }
  out->set_mod_revision(revision);
  out->set_version(out->version() + 1);
  if (!put.ignore_value()) out->set_value(put.value());
  if (!put.ignore_lease()) out->set_lease(put.lease());
  call_.reserve_memory(out->SpaceUsedLong());
}

void LateReads::read(const pb::RangeRequest& request, pb::RangeResponse* response) const {
  kvs_op op = to_op(request);
  if (request.count_only()) op.flags = KVS_OP_KEYS_ONLY;
  const uint64_t limit = std::exchange(op.limit, 0), revision = before_.revision();
  uint64_t count = 0;
  const auto take = [&](const kvs_item& item) {
    if (puts_.contains(sdk::view(item.key)) || is_deleted(sdk::view(item.key))) return;
    ++count;
    if (request.count_only() || (limit != 0 && count > limit)) return;
    add_item(call_, op, item, revision, late_, response);
  };
  scan_selected(call_, before_, op, late_, std::ref(take));
  for (const auto& [key, put] : puts_) {
    if (!covers_key(request, key)) continue;
    ++count;
    if (!request.count_only()) version_after(*put, response->add_kvs());
  }
  response->set_count(static_cast<int64_t>(count));
  auto& items = *response->mutable_kvs();
  std::sort(items.pointer_begin(), items.pointer_end(), [&](const auto* a, const auto* b) {
    return (op.flags & KVS_OP_REVERSE) != 0 ? a->key() > b->key() : a->key() < b->key();
  });
  arrange(call_, request, response, &before_, late_);
}

}  // namespace kvstore::grpc::etcd
