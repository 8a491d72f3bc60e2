// Lists all versions and deletions of a state in the order of their revisions, as etcd stores them.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "kv/read/reader.hpp"

namespace kvstore::etcd {

// Called often during long work.  An error stops the work, which returns it.
using OnStep = std::function<Status()>;

// The versions that a compaction has kept come first.  The state orders them only by key, and they
// may not fit in memory.  Each scan of the keys therefore selects the next `sort_bytes_max` of
// them. Unlike a merge sort, this needs no file, which a node would have to encrypt and find space
// for.
class HistoryCursor {
 public:
  struct Entry {
    kv::ChangePosition at;
    std::string key;
    bool deletes = false;  // with `puts`: the revision deleted the key and created it again
    bool puts = true;
    auto operator<=>(const Entry&) const = default;
  };

  // Borrows `view`.
  HistoryCursor(kv::View* view, const kv::Revisions& revisions, uint64_t sort_bytes_max,
                OnStep on_step)
      : view_(*view),
        revisions_(revisions),
        sort_bytes_max_(sort_bytes_max),
        on_step_(std::move(on_step)) {}

  // Returns false at the end.
  Result<bool> next(Entry* entry);

 private:
  Status select_compacted();
  Result<bool> next_change(Entry* entry);

  kv::View& view_;
  const kv::Revisions revisions_;
  const uint64_t sort_bytes_max_;
  const OnStep on_step_;
  std::deque<Entry> selected_;
  std::optional<Entry> first_unselected_ = Entry();
  std::unique_ptr<kv::Cursor> changes_;
};

}  // namespace kvstore::etcd
