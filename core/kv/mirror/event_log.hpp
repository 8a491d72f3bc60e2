// The history of the changes that create no revision: leases, access rules and namespaces.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "kv/mirror/feed.hpp"
#include "kv/store.hpp"

namespace kvstore::kv {

// Key "event/" + be64(offset) holds one SystemEvent.  Offsets count approximate bytes, so that the
// log can be cut to its limit without reading it.
inline constexpr Bytes kEventPrefix = "event/";
inline constexpr uint64_t kEventLogBytesMax = 32 << 20;

// Key "events": all events with begin <= offset < end are stored.
struct EventBounds {
  uint64_t begin = 0;
  uint64_t end = 0;

  // Returns the bounds of an empty log that no earlier position can continue.
  EventBounds after_gap() const { return {end + 1, end + 1}; }
};
inline constexpr Bytes kEventBoundsKey = "events";

std::string event_key(uint64_t offset);
std::string encode_event_bounds(const EventBounds& bounds);
// These return CORRUPT for a malformed record.
Result<SystemEvent> decode_event(Bytes bytes);
Result<EventBounds> decode_event_bounds(Bytes bytes);
Result<EventBounds> read_event_bounds(View& view);

// Every function that changes the log appends its store writes to `ops`.
class EventLog {
 public:
  Status load(View& view);
  const EventBounds& bounds() const { return bounds_; }

  // Makes an event of the writes from (*ops)[first] on whose system keys begin with `prefix`, if
  // there are any.  It omits private leases and the session secret.
  void record(Bytes prefix, size_t first, uint64_t revision, uint64_t time_ms,
              std::vector<WriteOp>* ops);
  // Removes up to kCompactChangesMax events whose next revision is below `oldest_watchable`.  No
  // reader could continue after them.  `view` must have all events.
  Status compact(View& view, uint64_t oldest_watchable, std::vector<WriteOp>* ops);

 private:
  void set_bounds(const EventBounds& bounds, std::vector<WriteOp>* ops);

  EventBounds bounds_;
};

}  // namespace kvstore::kv
