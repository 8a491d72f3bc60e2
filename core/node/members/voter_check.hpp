// Checks that a majority of the voters that remain after one change can continue to commit. They
// must acknowledge a heartbeat sent after the request, and have everything committed by then.
#pragma once

#include <cstdint>

#include "node/context.hpp"

namespace kvstore::node {

// Whether the caller accepts the loss of the quorum.
enum class Force { kNotOffered, kNo, kYes };

class VoterCheck {
 public:
  explicit VoterCheck(const Context& ctx, Force force = Force::kNotOffered)
      : ctx_(ctx), force_(force) {}

  // Returns BUSY until enough voters have responded, or CONFLICT after an election timeout.
  Status check(const raft::Configuration& wanted);

 private:
  const Context& ctx_;

  const Force force_;
  uint64_t round_ = 0;  // the round that the voters must acknowledge; 0: not started
  raft::Index held_;    // the index that their logs must reach
  uint64_t deadline_ms_ = 0;
};

}  // namespace kvstore::node
