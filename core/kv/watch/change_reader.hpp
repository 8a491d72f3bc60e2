// Reads stored changes in revision order, for watches that start in the past.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "base/function_ref.hpp"
#include "kv/read/reader.hpp"
#include "kv/read/versions.hpp"
#include "kv/records/history.hpp"

namespace kvstore::kv {

// A change whose data is valid only during the callback.
struct ChangeView {
  enum class Kind : uint8_t { kPut, kDelete };
  Kind kind = Kind::kPut;
  uint64_t revision = 0;
  // Another change of this revision in the range follows, possibly in a later call.
  bool more_of_revision = false;
  ItemView now;                    // for a delete: only the key and the revision
  const ItemView* prev = nullptr;  // the previous item; null if not requested or there was none
  Origin origin;
};
// Return false to stop.
using ChangeSink = std::function<bool(const ChangeView&)>;

struct ChangeOptions {
  Range range;
  bool with_prev = false;
  uint64_t changes_max = 0;         // maximum number to deliver; 0: no limit
  uint64_t bytes_max = UINT64_MAX;  // of keys and values; the first change may exceed it
  // Stop with `more` after scanning this many changes, in the range or not; 0: no limit.  The scan
  // may look further to determine whether a delivered change is the last of its revision.
  uint64_t scanned_max = 0;
  // The same in bytes: a stored change holds the version that it replaced.
  uint64_t scanned_bytes_max = UINT64_MAX;
};

struct ChangesResult {
  uint64_t count = 0;
  // The position to resume from.  Without `more` it is the first position above the view's
  // revision.
  ChangePosition next;
  bool more = false;  // a limit or the sink ended it
};

// Returns the error for a watch that needs discarded changes.
Status changes_compacted(uint64_t revision, uint64_t oldest_watchable);

// Delivers the changes in the range in order, starting at `from`.  Delivers nothing if `from` is
// after the view's revision.  Returns COMPACTED, naming the oldest available revision, if `from` is
// below Revisions::oldest_watchable.
Result<ChangesResult> read_changes(View& view, ChangePosition from, const ChangeOptions& options,
                                   const ChangeSink& sink);

// Loads the new and previous versions for a stored change.  Caches a search path per key, so that
// loading a key's changes in order is cheap.  Not thread-safe.  Must not outlive its view.
class ChangeLoader {
 public:
  explicit ChangeLoader(View* view) : versions_(view) {}

  // Calls `visit` once, with more_of_revision unset.  The data is valid only during that call.  The
  // change must not be discarded.  Returns CORRUPT if a version is missing.
  Status load(ChangePosition at, const Change& change, bool with_prev,
              FunctionRef<void(const ChangeView&)> visit);

 private:
  VersionFinder versions_;
  std::map<std::string, VersionFinder::SearchPath, std::less<>>
      search_paths_;  // of keys with newer versions
};

}  // namespace kvstore::kv
