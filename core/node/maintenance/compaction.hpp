// Decides how far the log can be compacted.
//
// Compaction never passes the durable state, and keeps the entries that the receiver of a snapshot
// will need. It also keeps a tail for slow followers: `trailing_entries` entries, or more if an
// active peer lags further. `trailing_bytes` caps the tail in both cases.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>

#include "raft/raft_log.hpp"

namespace kvstore::node {

class CompactionPolicy {
 public:
  CompactionPolicy(uint64_t trailing_entries, uint64_t trailing_bytes)
      : trailing_entries_(trailing_entries),
        trailing_bytes_(trailing_bytes),
        mark_bytes_(std::clamp<uint64_t>(trailing_bytes / 64, 1, kMarkBytesMax)) {}

  // Records that entries up to `last` were appended, `bytes` in total since the previous call.
  void on_appended(raft::Index last, uint64_t bytes);
  // Returns the approximate size of the entries after `index` that were appended since startup.
  uint64_t bytes_after(raft::Index index) const;

  // Keeps the entries after `from` for `peer` until release() or `until_ms`, whichever is first.
  // Used while a snapshot is streamed to the peer, and afterwards while the peer catches up.
  void hold(raft::NodeId peer, raft::Index from, uint64_t until_ms) {
    holds_[peer] = {from, until_ms};
  }
  // Like hold(), but leaves an unexpired hold in place: the peer may still install the snapshot
  // from an earlier stream.
  void hold_again(raft::NodeId peer, raft::Index from, uint64_t now_ms, uint64_t until_ms) {
    const auto [hold, is_new] = holds_.try_emplace(peer, Hold{from, until_ms});
    if (!is_new && hold->second.until_ms <= now_ms) hold->second = {from, until_ms};
  }
  void release(raft::NodeId peer) { holds_.erase(peer); }
  void release_all() { holds_.clear(); }
  // Advances the peer's hold to its match index.
  void follow(raft::NodeId peer, raft::Index match);

  // Returns the index up to which the log can be dropped now, or the log's base if there is nothing
  // to drop. `slowest` is the smallest match index of the active peers. If `keep_tail` is false,
  // only entries that a peer is about to need are kept.
  raft::Index upto(const raft::RaftLog& log, raft::Index durable, raft::Index slowest,
                   uint64_t now_ms, bool keep_tail = true);

 private:
  struct Mark {
    raft::Index index;
    uint64_t bytes = 0;  // total appended from startup through `index`
  };
  struct Hold {
    raft::Index from;
    uint64_t until_ms = 0;
  };
  static constexpr uint64_t kMarkBytesMax = 1 << 20;

  raft::Index start_of_trailing_bytes(raft::Index first) const;

  uint64_t trailing_entries_;
  uint64_t trailing_bytes_;
  uint64_t mark_bytes_;  // granularity of the byte counts
  uint64_t total_bytes_ = 0;
  std::deque<Mark> marks_;
  std::map<raft::NodeId, Hold> holds_;
};

}  // namespace kvstore::node
