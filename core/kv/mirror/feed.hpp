// The feed of a store: everything that a copy needs to follow it, as one ordered stream of records.
#pragma once

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "kv/mirror/fields.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

// How far a feed has been read.
struct FeedPosition {
  uint64_t revision = 0;
  uint64_t events = 0;    // the offset of the next event (event_log.hpp)
  uint64_t requests = 0;  // the number of the last stored result
  // The time of the changes of `revision`; 0: unknown.  A store that was started from a copy of its
  // disks reuses revisions, but with other times.
  uint64_t time_ms = 0;

  bool includes(const FeedPosition& other) const {
    return revision >= other.revision && events >= other.events && requests >= other.requests;
  }
  bool operator==(const FeedPosition&) const = default;
  static void fields(auto& self, const auto& visit) {
    visit("revision", self.revision);
    visit("events", self.events);
    visit("requests", self.requests);
    visit("time_ms", self.time_ms);
  }
};

// One change of a key.  `key` and `value` are borrowed.
struct KeyChange {
  uint64_t revision = 0;
  Origin origin = {};
  Bytes key = {};
  uint64_t version = 0;  // 0: the key was deleted
  uint64_t create_revision = 0;
  uint64_t lease = 0;
  uint64_t ttl_ms = 0;  // of the key, if it has no lease
  Bytes value = {};
  // Not 0: the value has this size, and is too large for the feed.  The mirror uploads it to the
  // standby, and sets `upload_id`.
  uint64_t large_bytes = 0;
  uint64_t upload_id = 0;

  bool operator==(const KeyChange&) const = default;
  static void fields(auto& self, const auto& visit) {
    visit("revision", self.revision);
    visit("time_ms", self.origin.time_ms);
    visit("user", self.origin.user);
    visit("expired", self.origin.expired);
    visit("key", self.key);
    visit("version", self.version);
    visit("create_revision", self.create_revision);
    visit("lease", self.lease);
    visit("ttl_ms", self.ttl_ms);
    visit("value", self.value);
    visit("large_bytes", self.large_bytes);
    visit("upload_id", self.upload_id);
  }
};

// A change of leases, of the access rules or of a namespace, as records of table 1.  All its keys
// are of one of these three kinds.
struct SystemEvent {
  uint64_t revision = 0;       // it follows the changes of this revision
  uint64_t end = 0;            // the offset of the next event
  uint64_t time_ms = 0;        // Unix time on the leader; 0: unknown
  Strings keys = {};           // at least one
  Strings values = {};         // one for each key; empty: the record was deleted
  bool has_all_rules = false;  // the access rules that it does not list were deleted

  void add(Bytes key, Bytes value) {
    keys.emplace_back(key);
    values.emplace_back(value);
  }
  bool is_well_formed() const { return !keys.empty() && keys.size() == values.size(); }
  bool concerns(Bytes prefix) const { return keys.front().starts_with(prefix); }
  static void fields(auto& self, const auto& visit) {
    visit("revision", self.revision);
    visit("end", self.end);
    visit("time_ms", self.time_ms);
    visit("keys", self.keys);
    visit("values", self.values);
    visit("has_all_rules", self.has_all_rules);
  }
};

// The stored result of a request with an id.
struct StoredRequest {
  uint64_t number = 0;
  Bytes record = {};  // from encode_request(); borrowed
  // Not 0: results up to this revision were dropped before the feed could deliver them.
  uint64_t dropped_revision = 0;

  static void fields(auto& self, const auto& visit) {
    visit("number", self.number);
    visit("record", self.record);
    visit("dropped_revision", self.dropped_revision);
  }
};

// A FeedPosition says that nothing else happened up to there.  The indexes are encoded.
using FeedRecord = std::variant<KeyChange, SystemEvent, StoredRequest, FeedPosition>;

void append_feed_record(const FeedRecord& record, std::string* out);
// The records borrow from `bytes`.  INVALID if one is malformed.
Result<std::vector<FeedRecord>> decode_feed(Bytes bytes);
// Moves *position behind `record`.
void advance_feed(const FeedRecord& record, FeedPosition* position);

// Returns true if `prefixes` is empty, or if one of them begins `key`.
bool is_selected(const Strings& prefixes, Bytes key);

}  // namespace kvstore::kv
