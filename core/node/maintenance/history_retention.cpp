#include "node/maintenance/history_retention.hpp"

#include <algorithm>
#include <cmath>

namespace kvstore::node {
namespace {

// Small batches keep each entry quick to apply. Large ones are used when removal falls behind.
constexpr uint64_t kChangesDefault = 1'000;
// A compaction of only a few revisions waits this long for more to accumulate.
constexpr uint64_t kBatchDelayMs = 10'000;

// Returns approximately n * part / whole, rounded up.
uint64_t share(uint64_t n, uint64_t part, uint64_t whole) {
  return static_cast<uint64_t>(
      std::ceil(static_cast<double>(n) * static_cast<double>(part) / static_cast<double>(whole)));
}

}  // namespace

void HistoryRetention::on_applied(const kv::Progress& state) {
  state_ = state;
  mark(state.newest_time_ms);
  aged_out(state.newest_time_ms);
}

void HistoryRetention::reset(const kv::Progress& state) {
  marks_.clear();
  aged_revision_ = 0;
  on_applied(state);
}

void HistoryRetention::set_limits(const HistoryLimits& limits) {
  // Revisions that were older than keep_ms may now be younger. The next mark dates them again.
  if (limits.keep_ms > limits_.keep_ms) aged_revision_ = 0;
  limits_ = limits;
}

void HistoryRetention::mark(uint64_t time_ms) {
  const uint64_t step_ms = limits_.keep_ms / kMarks;
  if (marks_.empty() ||
      (marks_.back().revision < state_.revision && time_ms >= marks_.back().time_ms + step_ms))
    marks_.push_back({state_.revision, time_ms});
}

uint64_t HistoryRetention::aged_out(uint64_t now_ms) {
  while (!marks_.empty() && marks_.front().time_ms + limits_.keep_ms <= now_ms) {
    aged_revision_ = marks_.front().revision;
    marks_.pop_front();
  }
  return aged_revision_;
}

// Estimates the revision to compact to in order to free the excess bytes, assuming revisions of
// equal size. A later call makes up any shortfall.
uint64_t HistoryRetention::excess() const {
  if (state_.history_bytes <= limits_.bytes_max) return 0;
  const uint64_t wanted = limits_.bytes_max - limits_.bytes_max / 8;
  const uint64_t stored = state_.revision + 1 - state_.oldest_change;
  return state_.oldest_change - 1 +
         share(stored, state_.history_bytes - wanted, state_.history_bytes);
}

std::optional<kv::Compact> HistoryRetention::due(uint64_t leader_time_ms) {
  const uint64_t now_ms = std::max(leader_time_ms, state_.newest_time_ms);
  mark(now_ms);
  const uint64_t aged = aged_out(now_ms);
  const uint64_t discarded = state_.discarded_revision();
  kv::Compact compact{discarded, kChangesDefault};
  if (state_.removal_pending()) {
    if (state_.history_bytes > limits_.bytes_max) compact.changes_max = kv::kCompactChangesMax;
    return compact;
  }
  const uint64_t beyond_count = state_.revision - std::min(state_.revision, limits_.keep_revisions);
  const uint64_t by_keeping = std::min(aged, beyond_count);
  const uint64_t by_bytes = std::min(excess(), state_.revision);
  const uint64_t target = std::max(by_keeping, by_bytes);
  if (target <= discarded) return std::nullopt;
  const bool worth_it = by_bytes > discarded || target - discarded > limits_.keep_revisions / 16;
  if (!worth_it && now_ms < last_ms_ + kBatchDelayMs) return std::nullopt;
  last_ms_ = now_ms;
  compact.revision = target;
  return compact;
}

}  // namespace kvstore::node
