// Reads the retained changes of a key or a range, newest first, one page at a time.
#pragma once

#include <cstdint>
#include <optional>

#include "kv/watch/change_reader.hpp"

namespace kvstore::kv {

// A page ends, perhaps without any change, when it has examined this much.
inline constexpr uint64_t kHistoryChangesMax = 50'000;
inline constexpr uint64_t kHistoryBytesMax = 32 << 20;

struct HistoryQuery {
  Range range;
  ChangePosition before = {UINT64_MAX, 0};  // only older changes
  uint64_t from_revision = 0;               // no older changes; 0: all that are retained
  bool with_prev = false;
};

struct HistoryPage {
  std::optional<ChangePosition> next;  // `before` of the next page; absent: this is the last
  uint64_t oldest_revision = 0;        // all changes from here on are retained
};

// Delivers changes until the sink refuses one, which then begins the next page.  The history of a
// single key ends with the version that the last compaction kept, without its `prev`.
// Errors: COMPACTED if the changes of `from_revision` are gone.
Result<HistoryPage> read_history(View& view, const HistoryQuery& query, const ChangeSink& sink);

}  // namespace kvstore::kv
