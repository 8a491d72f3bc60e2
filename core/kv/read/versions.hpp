// Reads of single keys and ranges at a past revision.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/function_ref.hpp"
#include "kv/range.hpp"
#include "kv/records/record.hpp"
#include "kv/store.hpp"

namespace kvstore::kv {

// Finds the version of a key at any revision that is not compacted.  Not thread-safe.  Must not
// outlive its view.
class VersionFinder {
 public:
  using Visit = FunctionRef<void(const Record&)>;

  explicit VersionFinder(View* view) : view_(*view) {}

  // The changes that a search followed, newest first.
  using SearchPath = std::vector<ChangePosition>;

  // Calls the visitor once, or returns NOT_FOUND when the key did not exist.
  //
  // If `path` is given, the search resumes from the previous search's path for the same key and
  // updates it.  Finding all versions from oldest to newest then reads approximately two changes
  // each.
  Status find(Bytes key, uint64_t at, Visit visit, SearchPath* path = nullptr);
  // Like find(), for a key that was deleted and, if it exists now, was created after `at`.
  Status find_deleted(Bytes key, uint64_t at, Visit visit, SearchPath* path = nullptr);
  // Like find(), for a key created at or before `at` whose version `newest` is after it.
  Status find_older(Bytes key, const Record& newest, uint64_t at, Visit visit);

  // Bytes of the keys and values that were read so far.
  uint64_t read_bytes() const { return read_bytes_; }

 private:
  // The changes at which a search can begin.
  struct Start {
    ChangePosition link;
    std::optional<ChangePosition> hint;  // closer to the goal, but possibly wrong
  };
  Start start_of(Bytes key, const Record& newest, uint64_t at) const;
  Status search(Bytes key, const Start& start, uint64_t at, Visit visit);
  Status follow(Bytes key, ChangePosition from, uint64_t at, Visit visit,
                SearchPath* path = nullptr);

  View& view_;
  std::unique_ptr<Cursor> deletions_;
  uint64_t read_bytes_ = 0;
};

// Visits the newest version of each key in the interval, until the visitor returns false.  `flags`:
// kOpReverse, and kOpKeysOnly to allow empty values.  `expected`: see ScanOptions::expected_pairs.
Status scan_records(View& view, const KeyInterval& interval, uint32_t flags, uint64_t expected,
                    FunctionRef<bool(Bytes key, const Record&)> visit);

// A key visited by walk_versions().
struct WalkedKey {
  Bytes key;
  const Record* version = nullptr;  // null: the key did not exist
  uint64_t read_bytes = 0;          // bytes read to find the version
};

// Visits every existing or deleted key in the interval with its version at `at`, in key order or
// reversed.  Uses bounded memory.  The other arguments are as for scan_records().  With
// kOpCountOnly, a key that existed at `at` may come with a later version.
Status walk_versions(View& view, const KeyInterval& interval, uint64_t at, uint32_t flags,
                     uint64_t expected, FunctionRef<bool(const WalkedKey&)> visit);

}  // namespace kvstore::kv
