// Records how much of each long TTL has passed, so that the next leader continues it.
//
// The log has the start of each TTL once, and the current time after each interval.  The periodic
// cost is thus independent of the number of leases.  See "Checkpoints" in ../README.md.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "node/context.hpp"
#include "node/leases/lease_clock.hpp"
#include "node/requests/proposer.hpp"

namespace kvstore::node {

class LeaseCheckpoints {
 public:
  // A TTL is long if it exceeds this many intervals.  Shorter ones are renewed too often to log it.
  static constexpr uint64_t kIntervalsPerTtl = 12;

  LeaseCheckpoints(Context& ctx, Proposer& proposer, LeaseClock& clock)
      : ctx_(ctx), proposer_(proposer), clock_(clock) {}

  void on_applied(const kv::LeaseChanges& changes);
  // Continues the recorded TTLs, once per term.  Requires a leader that has applied the entries of
  // all earlier terms.
  void resume();
  // Proposes a checkpoint if one is due.  Requires a leader.
  void propose_due(uint64_t now_ms);
  // Returns the command, if any, that must be applied before a keep-alive is acknowledged.
  // Requires resume().
  std::optional<kv::LeaseCheckpoint> for_renewal(uint64_t id) const;

 private:
  using ById = std::map<uint64_t, kv::LeaseChange>;

  bool is_enabled() const { return interval_ms_ != 0; }
  kv::LeaseCheckpoint checkpoint_of(std::vector<kv::LeaseRef> leases) const;

  Context& ctx_;
  Proposer& proposer_;
  LeaseClock& clock_;
  const uint64_t interval_ms_ = ctx_.options().lease_checkpoint_ms;

  ById recorded_;
  ById unrecorded_;  // only long ones
  uint64_t applied_time_ms_ = 0;

  raft::Term resumed_in_;
  uint64_t resumed_time_ms_ = 0;  // the lease time at resumed_at_ms_
  uint64_t resumed_at_ms_ = 0;    // on clock_
  uint64_t due_ms_ = 0;
  bool is_in_flight_ = false;
};

}  // namespace kvstore::node
