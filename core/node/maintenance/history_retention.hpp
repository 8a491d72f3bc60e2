// Decides when the leader proposes to compact the store's history, and how far.
//
// A revision is kept while it is among the newest keep_revisions or younger than keep_ms. If the
// history exceeds bytes_max, the oldest revisions are compacted regardless, until it is one eighth
// below that limit. Ages are measured in log time (see LogClock). If the exact time of a revision
// is unknown, the latest possible time is assumed.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>

#include "kv/apply/progress.hpp"
#include "kv/types.hpp"

namespace kvstore::node {

struct HistoryLimits {
  uint64_t keep_revisions = 10'000;
  uint64_t keep_ms = 60 * 60 * 1000;
  uint64_t bytes_max = 256 << 20;
  // These are only defaults, which do not apply while another member has kKeepUntilCompacted.
  bool yields_to_members = false;
  bool operator==(const HistoryLimits&) const = default;
};
// Limits that are never reached.  Only admin.compact and a nearly full disk discard history.
inline constexpr HistoryLimits kKeepUntilCompacted{.keep_revisions = UINT64_MAX,
                                                   .bytes_max = UINT64_MAX};

// Runs on every node, so that a new leader already knows the ages of revisions. After a restart,
// all existing revisions are dated to the newest time in the state.
class HistoryRetention {
 public:
  explicit HistoryRetention(const HistoryLimits& limits) : limits_(limits) {}

  void on_applied(const kv::Progress& state);
  // Call after the state was replaced. Has the same effect as a restart.
  void reset(const kv::Progress& state);

  void set_limits(const HistoryLimits& limits);
  // Used to lower the limit while a disk is nearly full.
  void set_bytes_max(uint64_t bytes) { limits_.bytes_max = bytes; }
  // Returns the compaction that the leader should propose, if any. `leader_time_ms` is the current
  // log time.
  std::optional<kv::Compact> due(uint64_t leader_time_ms);

 private:
  struct Mark {
    uint64_t revision;  // this and all earlier revisions
    uint64_t time_ms;   // existed at this time
  };
  // Number of marks kept. Ages have a resolution of keep_ms / kMarks.
  static constexpr uint64_t kMarks = 64;

  void mark(uint64_t time_ms);
  uint64_t aged_out(uint64_t now_ms);
  uint64_t excess() const;

  HistoryLimits limits_;
  kv::Progress state_;
  std::deque<Mark> marks_;
  uint64_t aged_revision_ = 0;  // revisions up to here are older than keep_ms
  uint64_t last_ms_ = 0;        // when a command was last due
};

}  // namespace kvstore::node
