// Serves the feed: merges the changes, the stored results and the events by revision.
#include <memory>
#include <optional>

#include <kvstore/sdk/text/prefix.hpp>

#include <fmt/format.h>

#include "kv/auth/records.hpp"
#include "kv/commands/command_codec.hpp"
#include "kv/mirror/event_log.hpp"
#include "kv/mirror/queries.hpp"
#include "kv/records/lease_records.hpp"
#include "kv/records/system_records.hpp"
#include "kv/watch/change_reader.hpp"

namespace kvstore::kv {
namespace {

constexpr uint64_t kFeedRecordOverheadBytes = 32;
constexpr uint64_t kUnsentBytesDivisor = 32;

ChangePosition first_change(const FeedQuery& query) {
  const auto number = static_cast<uint32_t>(query.change);
  return {query.from.revision + (number == 0 ? 1 : 0), number};
}

// Returns 0 if the revision has no stored change.
Result<uint64_t> time_of_revision(View& view, uint64_t revision) {
  Result<Change> first = Change();
  ScanOptions options{kTableChanges, change_key({revision, 0}), change_key({revision + 1, 0})};
  options.expected_pairs = 1;
  const Status scanned = view.scan(options, [&first](Bytes, Bytes value) {
    first = decode_change(value);
    return false;
  });
  if (!scanned.ok() || !first) return scanned.ok() ? first.status() : scanned;
  return first->origin.time_ms;
}

// Returns the highest revision among the dropped results of all users.
Result<uint64_t> read_dropped_revision(View& view) {
  static_assert(kUserDroppedPrefix.starts_with(kDroppedRequestsKey));
  uint64_t highest = 0;
  const Status scanned = scan_system(view, kDroppedRequestsKey, [&highest](Bytes, Bytes value) {
    const Result<uint64_t> revision = decode_dropped_requests(value);
    if (revision) highest = std::max(highest, *revision);
    return revision.status();
  });
  if (!scanned.ok()) return scanned;
  return highest;
}

// A cursor that is always at the next unread pair.
class TableCursor {
 public:
  Status open(View& view, const ScanOptions& options) {
    if (options.lower >= options.upper) return Status();
    auto opened = view.cursor(options);
    if (!opened) return opened.status();
    cursor_ = std::move(*opened);
    return next();
  }
  Status next() {
    const Result<bool> moved = cursor_->next();
    if (!moved || !*moved) cursor_.reset();
    return moved.status();
  }
  // Null at the end.
  const Cursor* get() const { return cursor_.get(); }

 private:
  std::unique_ptr<Cursor> cursor_;
};

class FeedReader {
 public:
  FeedReader(View* view, const FeedQuery& query, FeedPage empty)
      : view_(*view), query_(query), page_(std::move(empty)), read_(query.from) {}

  Result<FeedPage> run() {
    const FeedPosition& head = page_.head;
    Status status =
        events_.open(view_, {kTableSystem, event_key(read_.events), event_key(head.events)});
    if (query_.only_rules || !query_.prefixes.empty()) read_.requests = head.requests;
    if (status.ok())
      status = requests_.open(
          view_, {kTableSystem, request_key(read_.requests + 1), request_key(head.requests + 1)});
    if (status.ok() && !query_.only_rules) status = add_changes();
    if (status.ok() && !is_cut_) status = complete_up_to(head.revision);
    if (!status.ok()) return status;
    if (!is_cut_) read_.events = head.events;
    if (page_.next_change == 0 && !page_.next.includes(read_)) add(read_);
    return std::move(page_);
  }

 private:
  void add(const FeedRecord& record) {
    append_feed_record(record, &page_.records);
    advance_feed(record, &page_.next);
  }
  // Adds the record if it is wanted.  Either way it counts, so that a page takes a bounded time.
  void take(const FeedRecord& record, uint64_t bytes, bool is_wanted) {
    if (is_wanted) add(record);
    advance_feed(record, &read_);
    read_bytes_ += bytes + kFeedRecordOverheadBytes;
  }
  bool is_oversized() const { return page_.records.size() >= 2 * kMirrorPageBytes; }

  // Not read_changes(), whose sink must not use the view.
  Status add_changes() {
    TableCursor changes;
    ChangeLoader loader(&view_);
    Status status = changes.open(view_, {kTableChanges, change_key(first_change(query_)),
                                         change_key({page_.head.revision + 1, 0})});
    while (status.ok() && changes.get() != nullptr) {
      const Result<ChangePosition> at = parse_change_key(changes.get()->key());
      if (!at) return at.status();
      if (at->revision != read_.revision) {
        status = complete_up_to(at->revision - 1);
        is_cut_ = is_cut_ || read_bytes_ >= kMirrorPageBytes;
      } else if (is_oversized()) {
        page_.next_change = at->number;
        is_cut_ = true;
      }
      if (!status.ok() || is_cut_) break;
      status = add_change(*at, changes.get()->value(), &loader);
      if (status.ok()) status = changes.next();
    }
    return status;
  }

  Status add_change(ChangePosition at, Bytes stored, ChangeLoader* loader) {
    const Result<Change> change = decode_change(stored);
    if (!change) return change.status();
    // The previous version is only read, which takes less time than sending it would.
    read_bytes_ += stored.size() / kUnsentBytesDivisor;
    if (!is_selected(query_.prefixes, change->key)) {
      take(KeyChange{at.revision, change->origin}, 0, /*is_wanted=*/false);
      return Status();
    }
    return loader->load(at, *change, /*with_prev=*/false, [&](const ChangeView& loaded) {
      const ItemView& now = loaded.now;
      take(KeyChange{at.revision, change->origin, now.key, now.version, now.create_revision,
                     now.lease, now.ttl_ms, now.value, now.in_parts ? now.value_bytes : 0},
           now.key.size() + now.value_bytes, /*is_wanted=*/true);
    });
  }

  // Adds what follows the changes up to `revision`.  Each loop takes at least one record, so a
  // change is never separated from its stored result.
  Status complete_up_to(uint64_t revision) {
    if (Status s = add_requests(revision); !s.ok() || is_cut_) return s;
    if (Status s = add_events(revision); !s.ok() || is_cut_) return s;
    advance_feed(FeedPosition{.revision = revision}, &read_);
    return Status();
  }

  Status add_requests(uint64_t revision) {
    while (const Cursor* at = is_cut_ ? nullptr : requests_.get()) {
      const Result<uint64_t> number = parse_request_key(at->key());
      const Result<RequestRecord> record = number ? decode_request(at->value()) : number.status();
      const Result<uint64_t> its = record ? revision_of_result(record->result) : record.status();
      if (!its || *its > revision) return its.status();
      const Result<uint64_t> dropped = dropped_before(*number);
      if (!dropped) return dropped.status();
      take(StoredRequest{*number, at->value(), *dropped}, at->value().size(), true);
      is_cut_ = is_oversized();
      if (Status s = requests_.next(); !s.ok()) return s;
    }
    return Status();
  }

  Result<uint64_t> dropped_before(uint64_t number) {
    if (number != read_.requests + 1) {
      if (*dropped_ == 0) dropped_ = read_dropped_revision(view_);
      return dropped_;
    }
    if (read_.requests != query_.from.requests) return uint64_t{0};
    // The results that this store missed as a standby have left no gap in its own numbers.
    return read_system(view_, kDroppedRequestsKey, decode_dropped_requests);
  }

  Status add_events(uint64_t revision) {
    while (const Cursor* at = is_cut_ || event_revision_ > revision ? nullptr : events_.get()) {
      const Result<SystemEvent> event = decode_event(at->value());
      if (!event) return event.status();
      event_revision_ = event->revision;
      if (event_revision_ > revision) break;
      take(*event, at->value().size(),
           event->concerns(kLeasePrefix) ? !query_.only_rules : query_.prefixes.empty());
      is_cut_ = is_oversized();
      if (Status s = events_.next(); !s.ok()) return s;
    }
    return Status();
  }

  View& view_;
  const FeedQuery& query_;
  FeedPage page_;
  FeedPosition read_;  // like page_.next, but also behind the records that are not wanted
  TableCursor events_, requests_;
  uint64_t event_revision_ = 0;  // no unread event is older
  Result<uint64_t> dropped_ = uint64_t{0};
  uint64_t read_bytes_ = 0;
  bool is_cut_ = false;  // the page ends before the head
};

Status check_feed_start(View& view, const FeedQuery& query, const FeedPosition& head) {
  const FeedPosition from =
      query.only_rules ? FeedPosition{.events = query.from.events} : query.from;
  const Result<EventBounds> events = read_event_bounds(view);
  if (!events) return events.status();
  if (from.revision <= head.revision && from.events < events->begin)
    return {Code::kCompacted, "the next changes of leases or access rules are compacted"};
  if (head.includes(from)) {
    const Result<Revisions> kept = read_revisions(view);
    if (!kept) return kept.status();
    if (const uint64_t first = first_change(query).revision;
        !query.only_rules && first < kept->oldest_watchable)
      return changes_compacted(first, kept->oldest_watchable);
    if (from.time_ms == 0) return Status();
    const Result<uint64_t> time_ms = time_of_revision(view, from.revision);
    if (!time_ms || *time_ms == 0 || *time_ms == from.time_ms) return time_ms.status();
  }
  return {Code::kConflict,
          fmt::format("the source has lost changes that were copied up to revision {}: it was "
                      "probably started from an old copy of its disks",
                      from.revision),
          Reason::kMirrorDiverged};
}

}  // namespace

Result<FeedPosition> read_feed_head(View& view) {
  const Result<uint64_t> revision = read_revision(view);
  const Result<EventBounds> events = read_event_bounds(view);
  Result<uint64_t> last = uint64_t{0};
  const ScanOptions newest{
      kTableSystem, std::string(kRequestPrefix), sdk::end_of_prefix(kRequestPrefix), true, true, 1};
  const Status scanned = view.scan(newest, [&last](Bytes key, Bytes) {
    last = parse_request_key(key);
    return false;
  });
  for (Status s : {revision.status(), events.status(), scanned, last.status()}) {
    if (!s.ok()) return s;
  }
  return FeedPosition{*revision, events->end, *last};
}

Result<FeedPage> serve_query(View& view, const FeedQuery& query) {
  if (query.prefixes.size() > kMirrorPrefixesMax)
    return invalid(fmt::format("a mirror can have at most {} prefixes", kMirrorPrefixesMax));
  const Result<uint32_t> level = read_feature_level(view);
  if (!level) return level.status();
  if (*level < kMirrorLevel) {
    return Status(Code::kUnsupported,
                  fmt::format("the feed needs feature level {}, and the cluster has level {}",
                              kMirrorLevel, *level));
  }
  const Result<FeedPosition> head = read_feed_head(view);
  if (!head) return head.status();
  if (Status s = check_feed_start(view, query, *head); !s.ok()) return s;
  const Result<MirrorState> state = read_mirror_state(view);
  const Result<Revisions> kept = state ? read_revisions(view) : state.status();
  if (!kept) return kept.status();
  const Result<auth::DirectoryState> directory =
      read_system(view, auth::kDirectoryStateKey, auth::decode_directory_state);
  if (!directory) return directory.status();
  return FeedReader(&view, query,
                    {{}, query.from, 0, *head, state->version, kept->compacted, directory->version})
      .run();
}

}  // namespace kvstore::kv
