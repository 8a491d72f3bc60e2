#include "etcd/range.hpp"

#include <algorithm>
#include <span>
#include <utility>
#include <vector>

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

using Items = std::span<mvccpb::KeyValue*>;

template <typename Range, typename Projection>
void sort_by(const pb::RangeRequest& request, Range&& range, Projection key) {
  if (request.sort_order() == pb::RangeRequest::DESCEND) {
    std::ranges::stable_sort(range, std::greater(), key);
  } else {
    std::ranges::stable_sort(range, std::less(), key);
  }
}

// Reads parts of the values of items, which may have placeholders.
struct ValueParts {
  std::string read(const mvccpb::KeyValue& item, uint64_t offset, uint64_t bytes) const {
    if (late == nullptr || !late->is_deferred(item.value()))
      return item.value().substr(offset, bytes);
    call.check_active();
    std::string part;
    reader->read_value(item.key(), offset, bytes, &part);
    return part;
  }
  // Returns how many of the next `bytes` are equal in all items.
  uint64_t common_bytes(Items items, uint64_t offset, uint64_t bytes) const {
    std::string common = read(*items.front(), offset, bytes);
    for (size_t i = 1; i < items.size() && !common.empty(); ++i) {
      const std::string other = read(*items[i], offset, common.size());
      common.erase(std::ranges::mismatch(common, other).in1, common.end());
    }
    return common.size();
  }

  Call& call;
  const Reader* reader;
  const LateValues* late;
};

// The values may not fit in memory together.  This sorts by their beginnings, and then each group
// of equal ones from where they differ.
void sort_by_value(const pb::RangeRequest& request, Items items, const ValueParts& values) {
  using Part = std::pair<std::string, mvccpb::KeyValue*>;
  constexpr uint64_t kPartBytesMin = 64;
  const uint64_t room = values.call.context().options.max_memory_bytes / 32;
  std::vector<std::pair<Items, uint64_t>> groups{{items, 0}};  // with their equal bytes
  while (!groups.empty()) {
    auto [group, offset] = groups.back();
    groups.pop_back();
    if (group.size() < 2) continue;
    if (offset != 0) offset += values.common_bytes(group, offset, room / 2);
    const uint64_t bytes = std::max(room / group.size(), kPartBytesMin);
    std::vector<Part> parts;
    MemoryCharge charge(&values.call.context());
    for (mvccpb::KeyValue* item : group) {
      parts.emplace_back(values.read(*item, offset, bytes), item);
      charge.set(charge.bytes() + parts.back().first.size());
    }
    sort_by(request, parts, &Part::first);
    for (size_t begin = 0, i = 0; i < parts.size(); ++i) {
      group[i] = parts[i].second;
      if (i + 1 < parts.size() && parts[i + 1].first == parts[i].first) continue;
      if (parts[i].first.size() == bytes)
        groups.emplace_back(group.subspan(begin, i + 1 - begin), offset + bytes);
      begin = i + 1;
    }
  }
}

}  // namespace

uint64_t count_for_page(Call& call, const Reader& reader, const pb::RangeRequest& request,
                        const std::string& last_key, uint64_t page_keys) {
  CountCache& cache = call.keyspace().counts;
  CountCache::Range range{reader.revision(), request.key(), request.range_end()};
  const std::optional<uint64_t> known = cache.find(range);
  if (request.sort_order() == pb::RangeRequest::DESCEND)
    return known ? *known : reader.count(to_engine_range(range.key, range.end));
  range.key = last_key + '\0';
  const uint64_t rest =
      known ? *known - page_keys : reader.count(to_engine_range(range.key, range.end));
  if (rest != 0) cache.add(std::move(range), rest);
  return page_keys + rest;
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

void scan_selected(const Call& call, const Reader& reader, const kvs_op& op, const LateValues* late,
                   const std::function<void(const kvs_item&)>& on_item) {
  HasRoom has_room;
  if (late != nullptr && (op.flags & KVS_OP_KEYS_ONLY) == 0)
    has_room = [late](uint64_t bytes) { return late->has_room(bytes); };
  scan_all(call, reader, op.range, op.flags, op.limit, on_item, has_room);
}

void add_item(Call& call, const kvs_op& op, const kvs_item& item, uint64_t revision,
              LateValues* late, pb::RangeResponse* response) {
  call.reserve_memory(key_value_bytes(item));
  mvccpb::KeyValue* out = response->add_kvs();
  to_key_value(item, out);
  if ((op.flags & KVS_OP_KEYS_ONLY) == 0 && item.value.len != item.value_bytes)
    late->defer(out, item.value_bytes, revision);
}

void arrange(Call& call, const pb::RangeRequest& request, pb::RangeResponse* response,
             const Reader* reader, const LateValues* late) {
  auto& items = *response->mutable_kvs();
  const auto is_filtered = [&](const mvccpb::KeyValue& item) {
    return !passes_filters(request, item.create_revision(), item.mod_revision());
  };
  items.erase(std::remove_if(items.begin(), items.end(), is_filtered), items.end());
  const Items all(items.empty() ? nullptr : &*items.pointer_begin(),
                  static_cast<size_t>(items.size()));
  switch (request.sort_target()) {
    case pb::RangeRequest::KEY:
      break;
    case pb::RangeRequest::VERSION:
      sort_by(request, all, &mvccpb::KeyValue::version);
      break;
    case pb::RangeRequest::CREATE:
      sort_by(request, all, &mvccpb::KeyValue::create_revision);
      break;
    case pb::RangeRequest::MOD:
      sort_by(request, all, &mvccpb::KeyValue::mod_revision);
      break;
    default:
      sort_by_value(request, all, {call, reader, late});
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
  const uint64_t revision = reader.revision();
  const auto take = [&](const kvs_item& item) {
    ++count;
    if (passes_filters(request, item)) add_item(call, op, item, revision, late, response);
  };
  scan_selected(call, reader, op, late, std::ref(take));
  arrange(call, request, response, &reader, late);
  if (late != nullptr) late->fill_if_small(reader, response->mutable_kvs());
  if (op.limit != 0 && response->more())
    count = count_for_page(call, reader, request, response->kvs().rbegin()->key(), op.limit - 1);
  response->set_count(static_cast<int64_t>(count));
}

}  // namespace kvstore::grpc::etcd
