#include "kv/mirror/event_log.hpp"

#include "kv/auth/records.hpp"
#include "kv/records/lease_records.hpp"
#include "kv/records/system_records.hpp"

namespace kvstore::kv {
namespace {

constexpr uint8_t kEventFormat = 1;
constexpr uint64_t kEventOverheadBytes = 64;
constexpr uint64_t kEventRecordOverheadBytes = 8;

}  // namespace

std::string event_key(uint64_t offset) {
  std::string key(kEventPrefix);
  append_be64(&key, offset);
  return key;
}

std::string encode_event_bounds(const EventBounds& bounds) {
  std::string out(1, kEventFormat);
  Encoder e(&out);
  e.varint(bounds.begin);
  e.varint(bounds.end);
  return out;
}

Result<SystemEvent> decode_event(Bytes bytes) {
  Decoder d(bytes);
  if (d.u8() != kEventFormat) return corrupt("event: unknown format");
  SystemEvent event;
  take_fields(&d, &event);
  if (!d.done() || !event.is_well_formed()) return corrupt("event: malformed");
  return event;
}

Result<EventBounds> decode_event_bounds(Bytes bytes) {
  Decoder d(bytes);
  if (d.u8() != kEventFormat) return corrupt("bounds of the events: unknown format");
  const EventBounds bounds{d.varint(), d.varint()};
  if (!d.done() || bounds.begin > bounds.end) return corrupt("bounds of the events: malformed");
  return bounds;
}

Result<EventBounds> read_event_bounds(View& view) {
  return read_system(view, kEventBoundsKey, decode_event_bounds);
}

Status EventLog::load(View& view) {
  const Result<EventBounds> stored = read_event_bounds(view);
  if (stored) bounds_ = *stored;
  return stored.status();
}

void EventLog::record(Bytes prefix, size_t first, uint64_t revision, uint64_t time_ms,
                      std::vector<WriteOp>* ops) {
  SystemEvent event{revision, bounds_.end + kEventOverheadBytes, time_ms};
  for (const WriteOp& op : std::span(*ops).subspan(first)) {
    if (op.table != kTableSystem || !op.key.starts_with(prefix)) continue;
    if (prefix == kLeasePrefix && is_private_lease(*parse_lease_key(op.key))) continue;
    event.add(op.key,
              op.key == auth::kSettingsKey ? *auth::with_session_secret(op.value, "") : op.value);
    event.end += op.key.size() + op.value.size() + kEventRecordOverheadBytes;
  }
  if (event.keys.empty()) return;
  if (event.end - bounds_.end > kPartBytes) return set_bounds(bounds_.after_gap(), ops);
  std::string encoded(1, kEventFormat);
  Encoder e(&encoded);
  put_fields(&e, event);
  ops->push_back({WriteOp::Kind::kPut, kTableSystem, event_key(bounds_.end), std::move(encoded)});
  const bool is_full = event.end - bounds_.begin > kEventLogBytesMax;
  set_bounds({bounds_.begin + (is_full ? kPartBytes : 0), event.end}, ops);
}

Status EventLog::compact(View& view, uint64_t oldest_watchable, std::vector<WriteOp>* ops) {
  if (bounds_.begin == bounds_.end) return Status();
  EventBounds kept = bounds_;
  uint64_t removed = 0;
  Result<SystemEvent> event = SystemEvent();
  const Status scanned = view.scan({kTableSystem, event_key(kept.begin), event_key(kept.end)},
                                   [&](Bytes, Bytes value) {
                                     event = decode_event(value);
                                     if (!event || event->revision + 1 >= oldest_watchable)
                                       return false;
                                     kept.begin = event->end;
                                     return ++removed < kCompactChangesMax;
                                   });
  if (removed != 0) set_bounds(kept, ops);
  return scanned.ok() ? event.status() : scanned;
}

void EventLog::set_bounds(const EventBounds& bounds, std::vector<WriteOp>* ops) {
  if (bounds.begin != bounds_.begin) {
    ops->push_back({WriteOp::Kind::kDeleteRange, kTableSystem, event_key(bounds_.begin),
                    event_key(bounds.begin)});
  }
  bounds_ = bounds;
  ops->push_back({WriteOp::Kind::kPut, kTableSystem, std::string(kEventBoundsKey),
                  encode_event_bounds(bounds)});
}

}  // namespace kvstore::kv
