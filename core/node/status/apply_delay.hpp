// Measures how long committed entries wait to be applied. A long delay indicates a slow state disk.
#pragma once

#include <cstdint>
#include <deque>

#include "raft/types.hpp"

namespace kvstore::node {

class ApplyDelay {
 public:
  // Call on each tick.
  void observe(raft::Index committed, raft::Index applied, uint64_t now_ms) {
    while (!marks_.empty() && marks_.front().committed <= applied) marks_.pop_front();
    if (committed <= applied || (!marks_.empty() && marks_.back().committed == committed)) return;
    // Marks get coarser as the delay grows, which keeps their number small.
    if (marks_.empty() || now_ms - marks_.back().at_ms > oldest_ms(now_ms) / kMarksPerDelay)
      marks_.push_back({committed, now_ms});
  }
  // Delay of the oldest entry that is not applied; 0 if there is none.
  uint64_t oldest_ms(uint64_t now_ms) const {
    return marks_.empty() ? 0 : now_ms - marks_.front().at_ms;
  }

 private:
  static constexpr uint64_t kMarksPerDelay = 64;
  struct Mark {
    raft::Index committed;  // the commit index at that time
    uint64_t at_ms;
  };
  std::deque<Mark> marks_;  // oldest first
};

}  // namespace kvstore::node
