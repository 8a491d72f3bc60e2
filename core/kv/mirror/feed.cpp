#include "kv/mirror/feed.hpp"

#include <algorithm>

namespace kvstore::kv {
namespace {

// A decoded record can take 25 times its size.  The largest revision and two pages have fewer.
constexpr size_t kFeedRecordsMax = 1'000'000;

}  // namespace

void append_feed_record(const FeedRecord& record, std::string* out) {
  Encoder e(out);
  put_alternative(&e, record);
}

Result<std::vector<FeedRecord>> decode_feed(Bytes bytes) {
  std::vector<FeedRecord> records;
  Decoder d(bytes);
  while (d.ok() && d.remaining() != 0) {
    if (records.size() == kFeedRecordsMax)
      return Status(Code::kInvalid, "the step has too many records", Reason::kTxnTooLarge);
    take_alternative(&d, &records.emplace_back());
    const auto* event = std::get_if<SystemEvent>(&records.back());
    if (event != nullptr && !event->is_well_formed()) d.fail();
  }
  if (!d.ok()) return invalid("a record of the feed is malformed, or from a newer version");
  return records;
}

void advance_feed(const FeedRecord& record, FeedPosition* position) {
  FeedPosition to;
  if (const auto* change = std::get_if<KeyChange>(&record)) {
    to = {.revision = change->revision, .time_ms = change->origin.time_ms};
  } else if (const auto* event = std::get_if<SystemEvent>(&record)) {
    to = {.revision = event->revision, .events = event->end};
  } else if (const auto* request = std::get_if<StoredRequest>(&record)) {
    to = {.requests = request->number};
  } else {
    to = std::get<FeedPosition>(record);
  }
  if (to.revision > position->revision) {
    position->revision = to.revision;
    position->time_ms = to.time_ms;
  }
  position->events = std::max(position->events, to.events);
  position->requests = std::max(position->requests, to.requests);
}

bool is_selected(const Strings& prefixes, Bytes key) {
  return prefixes.empty() ||
         std::ranges::any_of(prefixes, [key](Bytes prefix) { return key.starts_with(prefix); });
}

}  // namespace kvstore::kv
