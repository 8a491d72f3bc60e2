// Finds the revision of a moment when a leader's clock was wrong for a while.
//
// Revisions are in their true order, and their times need not be.  If the time jumps ahead and
// later returns to just after where it was, the revisions in between happened before that return.
#pragma once

#include <cstdint>

#include "backup/catalog.hpp"

namespace kvstore::restore {

class MomentFinder {
 public:
  // The state at `moment_ms` is sought.  `before_ms` is the latest time of what is known to precede
  // it, and `now_ms` the present.
  MomentFinder(uint64_t moment_ms, uint64_t before_ms, uint64_t now_ms)
      : moment_ms_(moment_ms), before_ms_(before_ms), now_ms_(now_ms) {}

  // Call it in the order of the revisions.  `time_ms` is that of this revision, or of a later one.
  void add(uint64_t revision, uint64_t time_ms);
  // Returns the last revision that precedes the moment although it has a later time, or 0.
  // CONFLICT if the times do not tell.
  Result<uint64_t> finish() const;

 private:
  const uint64_t moment_ms_;
  uint64_t before_ms_;
  const uint64_t now_ms_;
  uint64_t early_revision_ = 0;
  // The first revision after early_revision_ that seems to follow the moment; 0: none.
  uint64_t late_revision_ = 0, late_ms_ = 0;
  uint64_t latest_ms_ = 0;  // from that revision on
  bool is_contradicted_ = false;
};

}  // namespace kvstore::restore
