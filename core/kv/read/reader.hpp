// Reads items from a view, for GET, LIST and value downloads.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "base/function_ref.hpp"
#include "kv/range.hpp"
#include "kv/records/record.hpp"
#include "kv/store.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

// An item whose data is valid only during the callback.
struct ItemView {
  Bytes key;
  Bytes value;  // empty for keys-only and for values stored in parts
  uint64_t create_revision = 0;
  uint64_t mod_revision = 0;
  uint64_t version = 0;
  uint64_t lease = 0;
  uint64_t value_bytes = 0;
  bool in_parts = false;
  uint64_t ttl_ms = 0;
};
ItemView to_item(Bytes key, const Record& record, bool keys_only);
// Return false to stop.
using ItemSink = std::function<bool(const ItemView&)>;

struct ScanResult {
  uint64_t count = 0;  // items delivered, or matched with kOpCountOnly
  bool more = false;   // the scan stopped early; the rest of the range may be empty
  // If `more`: the key to resume from (inclusive; with kOpReverse: exclusive end).
  std::string cursor;
};

// The view's store revision.
Result<uint64_t> read_revision(View& view);

// The feature level of the cluster, as of the view.
Result<uint32_t> read_feature_level(View& view);

// The readable revisions of a view: compacted..current.
struct Revisions {
  uint64_t current = 0;
  uint64_t compacted = 0;
  uint64_t oldest_watchable = 1;  // changes are available from here on
};
Result<Revisions> read_revisions(View& view);
// Converts a requested revision (0: the latest) to the `at` argument of the functions below.
// Returns INVALID for a future revision, and COMPACTED, naming the oldest readable revision, for a
// compacted one.
Result<uint64_t> resolve_revision(const Revisions& revisions, uint64_t revision);

// These functions read at the revision `at`, which resolve_revision() returned; 0: the newest.
//
// Delivers the item for `key`, or returns NOT_FOUND.
Status read_item(View& view, uint64_t at, Bytes key, const ItemSink& sink);
// Delivers the items of the range in key order (or reverse), at most `limit` (0: no limit) and,
// except for the first, at most bytes_max of keys and values.  flags: kOpKeysOnly, kOpCountOnly
// (counts keys regardless of `limit` and bytes_max, without calling the sink), kOpReverse.  INVALID
// for a range that validate_range() refuses.
//
// At an old revision a scan skips keys that did not exist then.  It ends after kPastKeysMax keys or
// kPastBytesMax read bytes, perhaps without any item, so that the caller can check its deadline
// before it resumes from the cursor.  A count has the same bounds at every revision.
inline constexpr uint64_t kPastKeysMax = 10'000;
inline constexpr uint64_t kPastBytesMax = 16 << 20;
Result<ScanResult> scan_items(View& view, uint64_t at, const Range& range, uint32_t flags,
                              uint64_t limit, uint64_t bytes_max, const ItemSink& sink);
// Like scan_items() with kOpCountOnly, and passes each counted key to `visit`.
Result<ScanResult> count_items(View& view, uint64_t at, const KeyInterval& interval, bool reverse,
                               FunctionRef<void(Bytes key)> visit);
// Delivers bytes offset..offset+bytes of the key's value, in pieces of at most kPartBytes; fewer at
// its end.  NOT_FOUND when the key is absent; CORRUPT when a part is missing.
Status read_value(View& view, uint64_t at, Bytes key, uint64_t offset, uint64_t bytes,
                  const GetSink& sink);

}  // namespace kvstore::kv
