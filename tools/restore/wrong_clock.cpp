#include "restore/wrong_clock.hpp"

#include <algorithm>

#include <fmt/format.h>

namespace kvstore::restore {
namespace {

// An agent stores a file at least every five minutes, so a longer step is that of a clock.
constexpr uint64_t kJumpMsMin = 600'000;

}  // namespace

void MomentFinder::add(uint64_t revision, uint64_t time_ms) {
  if (is_contradicted_) return;
  if (late_revision_ == 0 && time_ms > moment_ms_) {
    late_revision_ = revision;
    late_ms_ = latest_ms_ = time_ms;
  }
  if (late_revision_ != 0) {
    // A time that also precedes earlier revisions comes from a clock that is behind.
    latest_ms_ = std::max(latest_ms_, time_ms);
    if (!backup::precedes(time_ms, late_ms_) || backup::precedes(time_ms, before_ms_)) return;
    // Otherwise nothing was recorded for a while, and it may be this clock that is behind.
    const bool was_ahead = late_ms_ > now_ms_ + kJumpMsMin ||
                           (late_ms_ >= before_ms_ + kJumpMsMin &&
                            time_ms < before_ms_ + (latest_ms_ - late_ms_) + kJumpMsMin);
    is_contradicted_ = time_ms > moment_ms_ || !was_ahead;
    if (is_contradicted_) return;
    early_revision_ = revision;
    late_revision_ = 0;
  }
  before_ms_ = std::max(before_ms_, time_ms);
}

Result<uint64_t> MomentFinder::finish() const {
  if (late_revision_ == 0 || (!is_contradicted_ && late_ms_ <= now_ms_ + kJumpMsMin))
    return early_revision_;
  return Status(
      Code::kConflict,
      fmt::format("a clock was wrong around revision {0}, which has the time {1}, so it is unknown "
                  "whether that precedes {2}: pass another time, or a revision such as {3} or {0}",
                  late_revision_, backup::time_text(late_ms_), backup::time_text(moment_ms_),
                  late_revision_ - 1));
}

}  // namespace kvstore::restore
