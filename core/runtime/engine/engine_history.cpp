#include "runtime/engine/engine_history.hpp"

#include <algorithm>
#include <charconv>

#include <fmt/format.h>

#include "runtime/engine/engine_convert.hpp"

namespace kvstore::node::runtime {
namespace {

std::string history_cursor(kv::ChangePosition at) {
  return fmt::format("{}.{}", at.revision, at.number);
}

bool parse_history_cursor(Bytes text, kv::ChangePosition* at) {
  const char* const end = text.data() + text.size();
  const char* const dot = std::from_chars(text.data(), end, at->revision).ptr;
  if (dot != end) std::from_chars(dot + 1, end, at->number);
  return history_cursor(*at) == text;
}

}  // namespace

Result<HistoryCall> HistoryCall::from_abi(const kvs_history_options* given,
                                          const EngineLimits& limits) {
  constexpr uint32_t kKnown = KVS_OP_PREV | KVS_OP_KEYS_ONLY;
  const Result<kvs_history_options> o = struct_from_abi(given, "kvs_history_options");
  Result<kv::Range> range = o ? range_from_abi(o->range, limits.key_bytes_max) : o.status();
  if (!range) return range.status();
  if ((o->flags & ~kKnown) != 0)
    return unknown_flags("kvs_history_options.flags", o->flags, kKnown);
  HistoryCall call;
  call.options_ = *o;
  call.query_ = {.range = std::move(*range),
                 .from_revision = o->from_revision,
                 .with_prev = (o->flags & KVS_OP_PREV) != 0};
  if (o->cursor.len != 0 && !parse_history_cursor(plugin::to_bytes(o->cursor), &call.query_.before))
    return invalid("the cursor is not from a page of the history");
  return call;
}

Result<kvs_status> HistoryCall::run(kv::View& view, uint64_t revision, const kv::auth::Rules& rules,
                                    const Output& output) {
  kvs_status sunk = KVS_OK;
  const auto deliver = [&](const kv::ChangeView& change) {
    kvs_event event = event_to_abi(change);
    kvs_item prev = change.prev != nullptr ? item_to_abi(*change.prev) : kvs_item{};
    if ((options_.flags & KVS_OP_KEYS_ONLY) != 0) event.now.value = prev.value = {};
    const uint64_t bytes =
        bytes_ + event.now.key.len + event.now.value.len + prev.key.len + prev.value.len;
    const bool is_too_large = options_.bytes_max != 0 && bytes > options_.bytes_max;
    if (events_ != 0 && (events_ == options_.limit || is_too_large)) return false;
    events_++;
    bytes_ = bytes;
    const kvs_origin origin = origin_to_abi(change.origin, rules);
    event.origin = &origin;
    if (change.prev != nullptr) event.prev = &prev;
    sunk = output.sink(output.context, &event);
    return sunk == KVS_OK;
  };
  query_.before = std::min(query_.before, kv::ChangePosition{revision + 1, 0});
  const Result<kv::HistoryPage> page = kv::read_history(view, query_, deliver);
  if (!page) return page.status();
  *output.oldest = page->oldest_revision;
  const std::optional<kv::ChangePosition> next = page->next;
  if (sunk != KVS_OK || !next || output.cursor == nullptr) return sunk;
  const std::string cursor = history_cursor(*next);
  const kvs_slice text = plugin::to_slice(cursor);
  return output.cursor(output.context, &text);
}

}  // namespace kvstore::node::runtime
