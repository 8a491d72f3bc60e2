// Bounds the staleness of the local state: it contains every write acknowledged before fresh_ms().
//
// A follower derives the bound from heartbeats. Each of its responses carries a token that encodes
// the time on its own clock. Once a quorum has confirmed a round, the leader sends back a token
// that it received before that round began, with the commit index at the start of the round. Only
// the follower's clock is used, so a delayed message can only make the state look older.
#pragma once

#include <cstdint>
#include <deque>

#include "raft/types.hpp"

namespace kvstore::node {

class Freshness {
 public:
  // `base` is the first token. It must be nonzero and far from the tokens of earlier processes.
  Freshness(uint64_t base, uint64_t now_ms) : base_(base), start_ms_(now_ms) {}

  // Returns the token for a response that is sent now or later.
  uint64_t token(uint64_t now_ms) const { return base_ + (now_ms - start_ms_); }
  // Handles the token and commit index of a heartbeat. Ignores tokens not issued by this process.
  void on_heartbeat_token(uint64_t token, raft::Index commit, uint64_t now_ms);
  // Everything acknowledged before `at_ms` is at or below `commit`.
  void on_known(uint64_t at_ms, raft::Index commit);
  void on_applied(raft::Index applied);

  uint64_t fresh_ms() const { return fresh_ms_; }  // 0: unknown
  uint64_t start_ms() const { return start_ms_; }

 private:
  struct Claim {
    uint64_t at_ms;
    raft::Index commit;
  };

  const uint64_t base_;
  const uint64_t start_ms_;
  raft::Index applied_;
  uint64_t fresh_ms_ = 0;
  std::deque<Claim> claims_;  // not yet applied; oldest first, at most kClaimsMax
};

}  // namespace kvstore::node
