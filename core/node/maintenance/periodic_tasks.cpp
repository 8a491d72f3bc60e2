#include "node/maintenance/periodic_tasks.hpp"

#include <algorithm>
#include <utility>

namespace kvstore::node {
namespace {

constexpr uint64_t kSweepIntervalMaxMs = 10'000;
constexpr uint64_t kSweepDeadlineMs = 60'000;

}  // namespace

void PeriodicTasks::maybe_save_holdings(uint64_t now_ms) {
  if (now_ms - holdings_saved_ms_ < ctx_.options().sync_interval_ms) return;
  holdings_saved_ms_ = now_ms;
  std::vector<raft::Holding> holdings = ctx_.raft().holdings();
  if (holdings == saved_holdings_) return;
  saved_holdings_ = holdings;
  ctx_.ports().observer->save_holdings(std::move(holdings));
}

void PeriodicTasks::maybe_sweep_uploads(uint64_t now_ms) {
  if (now_ms - last_sweep_ms_ < std::min(ctx_.options().upload_idle_ms, kSweepIntervalMaxMs))
    return;
  last_sweep_ms_ = now_ms;
  if (!ctx_.raft().leader_ready() || ctx_.applied().open_uploads == 0) return;
  const uint64_t time_ms = proposer_.log_time_ms();
  const uint64_t idle_before_ms = time_ms - std::min(time_ms, ctx_.options().upload_idle_ms);
  if (ctx_.applied().oldest_upload_ms >= idle_before_ms) return;
  proposer_.propose(kv::SweepUploads{idle_before_ms}, now_ms + kSweepDeadlineMs);
}

}  // namespace kvstore::node
