// Leader leases (§6.4.1), which let a leader serve reads locally.  They are expressed as rounds and
// vote promises; the caller owns the clock.
#include <algorithm>

#include "raft/detail/impl.hpp"

namespace kvstore::raft {

LeaderLease RaftNode::Impl::lease() {
  if (!is_ready() || change_pending() || !configuration().is_voter(options_.id)) return {};
  const bool in_transfer = transfer_target_ || timeout_now_sent_;
  if (in_transfer) return {};
  if (is_sole_voter()) return {read_round_, UINT64_MAX};
  // A peer that makes no promise does not count towards the lease.
  LeaderLease lease{quorum_value(read_round_,
                                 [](const Progress& peer) {
                                   return peer.promise_ms == 0 ? 0 : peer.round_acked;
                                 }),
                    UINT64_MAX};
  for (const Progress& peer : peers_) {
    if (peer.voter && peer.promise_ms != 0)
      lease.promise_ms = std::min(lease.promise_ms, peer.promise_ms);
  }
  return lease;
}

}  // namespace kvstore::raft
