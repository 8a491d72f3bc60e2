// Derives the leader lease, and a bound on the leader's staleness, from the start times of rounds.
//
// The lease starts just before the first message of a confirmed round could be sent, measured on
// this node's clock. It is shortened by the maximum clock drift. Callers must read the clock after
// the request has arrived. If the lease holds then, every write acknowledged before the request is
// at or below the commit index, whatever happens afterwards.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>

#include "raft/raft_node.hpp"

namespace kvstore::node {

// The current leadership state. If `leads` is false, the other fields are ignored.
struct LeadershipState {
  bool leads = false;
  raft::Term term;
  bool ready = false;  // committed its first entry
  uint64_t read_round = 0;
  uint64_t confirmed_round = 0;
  raft::Index commit;
  raft::LeaderLease lease;
};

class LeadershipClock {
 public:
  explicit LeadershipClock(uint64_t drift_percent) : drift_percent_(drift_percent) {}

  // Call after every step, before its messages are sent.
  void observe(const LeadershipState& leadership, uint64_t now_ms);

  // No other node can be leader before this time; 0: unknown.
  uint64_t until_ms() const { return until_ms_; }
  // The latest time at which this node was certainly the leader, and the commit index at that time.
  struct Confirmed {
    uint64_t at_ms = 0;
    raft::Index commit;
  };
  const std::optional<Confirmed>& confirmed() const { return confirmed_; }

 private:
  struct Round {
    uint64_t round;
    uint64_t begin_ms;
    raft::Index commit;
    bool ready;
  };
  const Round* begun(uint64_t round) const;
  uint64_t end_of(const raft::LeaderLease& lease) const;

  const uint64_t drift_percent_;
  raft::Term term_;
  std::deque<Round> rounds_;  // oldest first, at most kRoundsMax
  uint64_t until_ms_ = 0;
  std::optional<Confirmed> confirmed_;
};

}  // namespace kvstore::node
