#include "node/leases/lease_checkpoints.hpp"

#include <algorithm>
#include <utility>

namespace kvstore::node {
namespace {

constexpr size_t kLeasesPerCheckpoint = 1'000;
constexpr uint64_t kLeaseCheckpointTimeoutMs = 5'000;

}  // namespace

void LeaseCheckpoints::on_applied(const kv::LeaseChanges& changes) {
  applied_time_ms_ = changes.time_ms;
  if (changes.reset) {
    recorded_.clear();
    unrecorded_.clear();
  }
  for (const kv::LeaseChange& lease : changes.changes) {
    recorded_.erase(lease.id);
    unrecorded_.erase(lease.id);
    if (lease.ending) continue;
    if (lease.start_ms != 0) {
      recorded_[lease.id] = lease;
    } else if (interval_ms_ != 0 && lease.ttl_ms > kIntervalsPerTtl * interval_ms_) {
      unrecorded_[lease.id] = lease;
    }
  }
}

void LeaseCheckpoints::resume() {
  if (std::exchange(resumed_in_, ctx_.raft().term()) == ctx_.raft().term()) return;
  resumed_time_ms_ = std::max<uint64_t>(applied_time_ms_, 1);
  resumed_at_ms_ = clock_.counted_ms() + 1;  // because the clock truncates
  if (!is_enabled()) return;
  for (const auto& [id, lease] : recorded_)
    clock_.set_elapsed(id, applied_time_ms_ - lease.start_ms);
}

kv::LeaseCheckpoint LeaseCheckpoints::checkpoint_of(std::vector<kv::LeaseRef> leases) const {
  KVS_ASSERT(resumed_in_ == ctx_.raft().term());
  const uint64_t led_ms = std::max(clock_.counted_ms(), resumed_at_ms_) - resumed_at_ms_;
  return {resumed_in_.value, resumed_time_ms_ + led_ms, std::move(leases)};
}

void LeaseCheckpoints::propose_due(uint64_t now_ms) {
  if (!is_enabled()) return;
  // The unapplied entries of an earlier leader may include keep-alives.
  if (!ctx_.raft().log().contains({ctx_.raft().term(), ctx_.applied().index})) return;
  resume();
  if (is_in_flight_ || now_ms < due_ms_ || (recorded_.empty() && unrecorded_.empty())) return;
  std::vector<kv::LeaseRef> leases;
  for (const auto& [id, lease] : unrecorded_) {
    if (leases.size() == kLeasesPerCheckpoint) break;
    leases.push_back({id, lease.generation});
  }
  const bool has_more = leases.size() < unrecorded_.size();
  is_in_flight_ = true;
  due_ms_ = now_ms + interval_ms_;
  proposer_.propose(checkpoint_of(std::move(leases)), now_ms + kLeaseCheckpointTimeoutMs,
                    [this, has_more](const ProposalOutcome& outcome) {
                      is_in_flight_ = false;
                      if (has_more && outcome.code == Code::kOk) due_ms_ = 0;
                    });
}

// A leader without checkpoints must still update a record, because the next one may rely on it.
std::optional<kv::LeaseCheckpoint> LeaseCheckpoints::for_renewal(uint64_t id) const {
  if (recorded_.contains(id)) return checkpoint_of({{id, recorded_.at(id).generation}});
  // Its first record may be in the log already.
  if (is_enabled() && unrecorded_.contains(id))
    return checkpoint_of({{id, unrecorded_.at(id).generation}});
  return std::nullopt;
}

}  // namespace kvstore::node
