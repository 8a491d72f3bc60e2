#include "node/reads/leadership_clock.hpp"

#include <algorithm>

namespace kvstore::node {
namespace {

// Limit on unconfirmed rounds. Further rounds are not recorded and use the start time of an older
// round, which only shortens the lease.
constexpr size_t kRoundsMax = 256;

}  // namespace

void LeadershipClock::observe(const LeadershipState& leadership, uint64_t now_ms) {
  if (!leadership.leads || leadership.term != term_) {
    rounds_.clear();
    confirmed_.reset();
    until_ms_ = 0;
    term_ = leadership.term;
  }
  if (!leadership.leads) return;
  if ((rounds_.empty() || rounds_.back().round < leadership.read_round) &&
      rounds_.size() < kRoundsMax)
    rounds_.push_back({leadership.read_round, now_ms, leadership.commit, leadership.ready});
  until_ms_ = end_of(leadership.lease);
  if (const Round* round = begun(leadership.confirmed_round); round != nullptr && round->ready)
    confirmed_ = {round->begin_ms, round->commit};
  const uint64_t done = std::min(leadership.lease.round == 0 ? UINT64_MAX : leadership.lease.round,
                                 leadership.confirmed_round);
  while (rounds_.size() > 1 && rounds_[1].round <= done) rounds_.pop_front();
}

// Returns the newest recorded round at or before `round`. It began no later than `round` did.
const LeadershipClock::Round* LeadershipClock::begun(uint64_t round) const {
  auto after = std::upper_bound(rounds_.begin(), rounds_.end(), round,
                                [](uint64_t wanted, const Round& r) { return wanted < r.round; });
  return after == rounds_.begin() ? nullptr : &*std::prev(after);
}

uint64_t LeadershipClock::end_of(const raft::LeaderLease& lease) const {
  if (lease.round == 0) return 0;
  if (lease.promise_ms == UINT64_MAX) return UINT64_MAX;
  const Round* round = begun(lease.round);
  return round == nullptr ? 0 : round->begin_ms + lease.promise_ms * (100 - drift_percent_) / 100;
}

}  // namespace kvstore::node
