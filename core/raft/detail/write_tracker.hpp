// Tracks which part of the local log is durable while writes are in flight.
#pragma once

#include <cstdint>
#include <deque>

#include "raft/types.hpp"

namespace kvstore::raft {

// Writes are numbered from 1 and complete in order.  A write counts only for entries that have not
// been truncated or dropped since it was issued.  A late completion therefore never marks a
// replacement entry as durable.
class WriteTracker {
 public:
  explicit WriteTracker(Index durable) : durable_(durable) {}

  // The sequence number of the next write.
  uint64_t next_sequence() const { return next_sequence_; }
  // Records a write issued at tick `now`, which will make the log durable up to `last`.
  void add(Index last, uint64_t now);
  // Records that the entries starting at `index` were removed.
  void truncate_from(Index index);
  // The log was replaced by an empty, durable one that starts after `base`.
  void reset(Index base);
  // Records at tick `now` that all writes up to `sequence` are durable.  Ignores duplicates.
  void persisted(uint64_t sequence, uint64_t now);

  // Every entry of the log up to here is on disk.
  Index durable() const { return durable_; }
  uint64_t persisted_sequence() const { return persisted_; }
  // Ticks that the disk has worked on the oldest outstanding write; 0 when there is none.  Time
  // queued behind other writes does not count: a disk that completes them is busy, not stalled.
  uint64_t oldest_age(uint64_t now) const {
    return in_flight_.empty() ? 0 : now - in_flight_.front().tick;
  }
  bool idle() const { return in_flight_.empty(); }

 private:
  struct InFlight {
    uint64_t sequence;
    Index last;
    uint64_t tick;
  };

  uint64_t next_sequence_ = 1;
  uint64_t persisted_ = 0;
  Index durable_;
  std::deque<InFlight> in_flight_;
};

}  // namespace kvstore::raft
