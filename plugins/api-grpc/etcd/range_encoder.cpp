#include "etcd/range_encoder.hpp"

#include <algorithm>
#include <stdexcept>
#include <utility>

namespace kvstore::grpc::etcd {
namespace {

// After reading this much, a scan checks whether its call is still active.
constexpr uint64_t kUncheckedBytesMax = 4 << 20;

}  // namespace

RangeEncoder::RangeEncoder(Call& call, const pb::RangeRequest& request, const RangeFormat& format)
    : call_(call),
      request_(request),
      format_(format),
      limit_(request.limit() > 0 ? static_cast<uint64_t>(request.limit()) : UINT64_MAX),
      position_{sdk::KeyRange::of(to_engine_range(request.key(), request.range_end()))} {
  position_.rest->reverse = request.sort_order() == pb::RangeRequest::DESCEND;
}

std::string RangeEncoder::next(const Reader& reader, uint64_t bytes) {
  Position at = position_;
  std::string out;
  const auto is_done = [&] { return !at.unfinished && !has_items(at); };
  while (!is_done() && out.size() < bytes) {
    at.unfinished ? append_value(reader, bytes, &at, &out) : append_items(reader, bytes, &at, &out);
  }
  if (!tail_) {
    Position end = at;
    const uint64_t item_bytes = out.size() + measure_items(reader, &end);
    tail_ = tail(reader, std::move(end));
    rest_bytes_ = item_bytes + tail_->size();
  }
  if (is_done()) out += *tail_;
  if (is_done() ? out.size() != rest_bytes_ : out.size() >= rest_bytes_)
    throw std::logic_error("a response differs from its measured size");
  rest_bytes_ -= out.size();
  position_ = std::move(at);
  return out;
}

// Passes some of the next items to `take`, until it returns false or at->items reaches `limit`.
template <typename Take>
void RangeEncoder::scan(const Reader& reader, bool keys_only, uint64_t limit, Position* at,
                        Take take) const {
  const auto select = [&](kvs_item item) {
    ++at->keys;
    if (!passes_filters(request_, item)) return true;
    if (request_.keys_only()) item.value_bytes = 0;
    at->key = sdk::view(item.key);
    ++at->items;
    return take(item) && at->items < limit;
  };
  call_.check_active();
  const uint64_t keys_max = limit == UINT64_MAX || has_filters(request_) ? 0 : limit - at->items;
  if (!reader.scan(&*at->rest, keys_only, keys_max, kUncheckedBytesMax, select)) at->rest.reset();
}

void RangeEncoder::append_items(const Reader& reader, uint64_t bytes, Position* at,
                                std::string* out) const {
  scan(reader, request_.keys_only(), limit_, at, [&](const kvs_item& item) {
    const bool begins_piece = out->empty();
    format_.begin_item(item, at->items == 1, out);
    if (item.value.len != item.value_bytes || item.value_bytes > bytes) {
      at->unfinished = item;
      at->unfinished->key = at->unfinished->value = {};
      at->value_offset = 0;
      return false;
    }
    format_.append_value(sdk::view(item.value), out);
    format_.end_item(item, out);
    // Growing would copy the piece several times.  Its other items probably have a similar size.
    if (begins_piece && (tail_ || limit_ != UINT64_MAX))
      out->reserve((std::min(limit_ - at->items, bytes / out->size()) + 2) * out->size() / 8 * 9);
    return out->size() < bytes;
  });
}

void RangeEncoder::append_value(const Reader& reader, uint64_t bytes, Position* at,
                                std::string* out) const {
  std::string value;
  reader.read_value(at->key, at->value_offset, bytes - bytes % RangeFormat::kValueAlignment,
                    &value);
  if (value.empty()) throw EngineError(KVS_E_CORRUPT, "a value is shorter than its recorded size");
  format_.append_value(value, out);
  at->value_offset += value.size();
  if (at->value_offset < at->unfinished->value_bytes) return;
  format_.end_item(*at->unfinished, out);
  at->unfinished.reset();
}

// Returns the encoded size of the remaining items, and moves past them.
uint64_t RangeEncoder::measure_items(const Reader& reader, Position* at) const {
  uint64_t bytes = 0;
  std::string fields;
  if (at->unfinished) {
    format_.end_item(*at->unfinished, &fields);
    bytes =
        fields.size() + format_.encoded_value_bytes(at->unfinished->value_bytes - at->value_offset);
  }
  const auto add = [&](const kvs_item& item) {
    fields.clear();
    format_.begin_item(item, at->items == 1, &fields);
    format_.end_item(item, &fields);
    bytes += fields.size() + format_.encoded_value_bytes(item.value_bytes);
    return true;
  };
  while (has_items(*at)) scan(reader, /*keys_only=*/true, limit_, at, add);
  return bytes;
}

// `at` follows the last item.  As in etcd, the count ignores the filters, but `more` does not.
std::string RangeEncoder::tail(const Reader& reader, Position at) const {
  const uint64_t count =
      at.rest ? count_for_page(call_, reader, request_, at.key, at.keys) : at.keys;
  bool more = count > at.keys;
  if (more && has_filters(request_)) {
    while (at.rest && at.items == limit_)
      scan(reader, /*keys_only=*/true, limit_ + 1, &at, [](const kvs_item&) { return true; });
    more = at.items > limit_;
  }
  std::string out;
  format_.append_tail(at.items != 0, more, count, &out);
  return out;
}

}  // namespace kvstore::grpc::etcd
