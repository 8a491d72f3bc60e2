#include "etcd/range.hpp"

#include <algorithm>

#include "etcd/late_values.hpp"
#include "rpc/etcd_metrics.hpp"

namespace kvstore::grpc::etcd {
namespace {

bool passes_filters(const pb::RangeRequest& request, int64_t created, int64_t modified) {
  const auto within = [](int64_t revision, int64_t min, int64_t max) {
    return revision >= min && (max == 0 || revision <= max);
  };
  return within(created, request.min_create_revision(), request.max_create_revision()) &&
         within(modified, request.min_mod_revision(), request.max_mod_revision());
}

bool sorts_before(pb::RangeRequest::SortTarget target, const mvccpb::KeyValue& a,
                  const mvccpb::KeyValue& b) {
  switch (target) {
    case pb::RangeRequest::VERSION:
      return a.version() < b.version();
    case pb::RangeRequest::CREATE:
      return a.create_revision() < b.create_revision();
    case pb::RangeRequest::MOD:
      return a.mod_revision() < b.mod_revision();
    default:
      return a.value() < b.value();
  }
}

}  // namespace

uint64_t count_for_page(Call& call, const Reader& reader, const pb::RangeRequest& request,
                        const std::string& last_key, uint64_t page_keys) {
  CountCache& cache = call.keyspace().counts;
  CountCache::Range range{reader.revision(), request.key(), request.range_end()};
  std::optional<uint64_t> count = cache.find(range);
  if (!count) count = reader.count(to_engine_range(range.key, range.end));
  if (request.sort_order() != pb::RangeRequest::DESCEND && *count > page_keys) {
    range.key = last_key + '\0';
    cache.add(std::move(range), *count - page_keys);
  }
  return *count;
}

bool lists_in_key_order(const pb::RangeRequest& request) {
  return request.sort_target() == pb::RangeRequest::KEY && !request.count_only() &&
         !request.range_end().empty() && to_range(request.key(), request.range_end());
}

bool passes_filters(const pb::RangeRequest& request, const kvs_item& item) {
  return passes_filters(request, static_cast<int64_t>(item.create_revision),
                        static_cast<int64_t>(item.mod_revision));
}

bool has_filters(const pb::RangeRequest& request) {
  return request.min_mod_revision() != 0 || request.max_mod_revision() != 0 ||
         request.min_create_revision() != 0 || request.max_create_revision() != 0;
}

kvs_op to_op(const pb::RangeRequest& request) {
  kvs_op op{};
  op.kind = KVS_OP_GET;
  op.range = to_engine_range(request.key(), request.range_end());
  if (request.count_only()) {
    op.flags = KVS_OP_COUNT_ONLY;
    return op;
  }
  if (request.keys_only() && request.sort_target() != pb::RangeRequest::VALUE) {
    op.flags |= KVS_OP_KEYS_ONLY;
  }
  if (request.sort_target() != pb::RangeRequest::KEY) return op;
  if (request.sort_order() == pb::RangeRequest::DESCEND) op.flags |= KVS_OP_REVERSE;
  if (request.limit() > 0 && !has_filters(request)) {
    op.limit = static_cast<uint64_t>(request.limit()) + 1;
  }
  return op;
}

void arrange(const pb::RangeRequest& request, pb::RangeResponse* response) {
  auto& items = *response->mutable_kvs();
  const auto is_filtered = [&](const mvccpb::KeyValue& item) {
    return !passes_filters(request, item.create_revision(), item.mod_revision());
  };
  items.erase(std::remove_if(items.begin(), items.end(), is_filtered), items.end());
  if (request.sort_target() != pb::RangeRequest::KEY) {
    std::stable_sort(items.pointer_begin(), items.pointer_end(),
                     [&](const mvccpb::KeyValue* a, const mvccpb::KeyValue* b) {
                       if (request.sort_order() == pb::RangeRequest::DESCEND) std::swap(a, b);
                       return sorts_before(request.sort_target(), *a, *b);
                     });
  }
  if (request.limit() > 0 && items.size() > request.limit()) {
    items.erase(items.begin() + request.limit(), items.end());
    response->set_more(true);
  }
  if (!request.keys_only()) return;
  for (mvccpb::KeyValue& item : items) item.clear_value();
}

void count_range(const Call& call) {
  if (const EtcdMetrics* metrics = call.context().etcd_metrics) metrics->on_range();
}

void read_range(Call& call, const Reader& reader, const pb::RangeRequest& request,
                pb::RangeResponse* response, LateValues* late) {
  count_range(call);
  const kvs_op op = to_op(request);
  if (request.count_only())
    return response->set_count(static_cast<int64_t>(reader.count(op.range)));
  uint64_t count = 0;
  if (request.keys_only() || request.sort_target() == pb::RangeRequest::VALUE) late = nullptr;
  const uint64_t revision = reader.revision();
  HasRoom has_room;
  if (late != nullptr) has_room = [late](uint64_t bytes) { return late->has_room(bytes); };
  const auto take = [&](kvs_item item) {
    ++count;
    if (!passes_filters(request, item)) return;
    std::string placeholder;
    if (late != nullptr && item.value.len != item.value_bytes) {
      placeholder = late->add(item, revision);
      item.value = sdk::slice(placeholder);
    }
    call.reserve_memory(key_value_bytes(item));
    to_key_value(item, response->add_kvs());
  };
  scan_all(call, reader, op.range, op.flags, op.limit, std::ref(take), has_room);
  arrange(request, response);
  if (op.limit != 0 && response->more())
    count = count_for_page(call, reader, request, response->kvs().rbegin()->key(), op.limit - 1);
  response->set_count(static_cast<int64_t>(count));
}

}  // namespace kvstore::grpc::etcd
