#include "undo_time.hpp"

#include <algorithm>

namespace kvstore::cli {
namespace {

// The number of oldest revisions that are searched for a time.  Some revisions have no change.
constexpr uint64_t kOldestRevisions = 100;

struct TimeSearch {
  uint64_t revision = 0;  // precedes all changes that are later than the time
  bool found = false;     // the search ended at a change that is not later
  uint64_t oldest_revision = 0;
};

// Goes back from `newest` to the first change that is not later than `time_ms`.
client::Result<TimeSearch> search_time(client::Client& client, const client::KeyRange& range,
                                       uint64_t time_ms, uint64_t newest) {
  TimeSearch search{newest};
  uint64_t untimed = 0;
  const client::HistoryOptions options{.limit = 0, .revision = newest, .keys_only = true};
  const auto read = client.history(range, options, [&](const client::Change& change) {
    if (change.time_ms == 0) untimed = change.revision;
    search.found = change.time_ms <= time_ms;
    if (!search.found) search.revision = change.revision - 1;
    return !search.found;
  });
  if (!read) return read.error();
  if (untimed != 0) {
    return client::Error{
        client::ErrorKind::kRefused, "time_unknown",
        "revision " + std::to_string(untimed) + " has no time: pass a revision to --to"};
  }
  search.oldest_revision = read->oldest_revision;
  return search;
}

}  // namespace

client::Result<uint64_t> revision_at_time(client::Client& client, const client::KeyRange& range,
                                          uint64_t time_ms, uint64_t newest) {
  const auto own = search_time(client, range, time_ms, newest);
  if (!own) return own.error();
  const uint64_t oldest = own->oldest_revision;
  if (own->found || oldest <= 1) return own->revision;
  // Compacted changes of the range may be later than the time.  They are not if a retained change
  // of any other key is earlier.
  if (own->revision >= oldest) {
    const auto any = search_time(client, client::KeyRange::all(), time_ms,
                                 std::min(own->revision, oldest + kOldestRevisions));
    if (any && any->found) return own->revision;
    if (!any && any.error().kind != client::ErrorKind::kPermissionDenied) return any.error();
  }
  return client::Error{client::ErrorKind::kRefused, "compacted",
                       "the history does not reach back to this time: it begins at revision " +
                           std::to_string(oldest) + "; pass a revision or a later time"};
}

}  // namespace kvstore::cli
