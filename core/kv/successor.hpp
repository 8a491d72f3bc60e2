// The first revision of a store that replaces another, after a restore or a recovery.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "kv/types.hpp"

namespace kvstore::kv {

// Returns at least `lowest`.  The result follows the clock, so that two successors of one store
// issue different revisions.  `taken_ms` is a time that is the same for all of them, if known.
inline uint64_t successor_revision(uint64_t lowest, uint64_t now_ms,
                                   std::optional<uint64_t> taken_ms = {}) {
  constexpr uint64_t kRevisionsPerMs = 100;
  constexpr uint64_t kEpochMs = 1'767'225'600'000;  // the start of 2026
  constexpr uint64_t kDayMs = 86'400'000;
  if (lowest >= kBumpRevisionMax) return lowest;
  // A source that is ahead of the clock, as after a restore, advances with its own age instead.
  const uint64_t age_ms = taken_ms && *taken_ms <= now_ms ? now_ms - *taken_ms : now_ms % kDayMs;
  const uint64_t wanted = std::max((now_ms - std::min(now_ms, kEpochMs)) * kRevisionsPerMs,
                                   lowest + age_ms * kRevisionsPerMs);
  // Half of the room remains for later successors, whatever the clock says.
  return lowest + (wanted - lowest) % ((kBumpRevisionMax - lowest) / 2 + 1);
}

// Like that, for a recovery.  It stays below the later restores of its predecessor's backups.
inline uint64_t recovered_revision(uint64_t last, uint64_t now_ms) {
  return successor_revision(last + kRevisionGap, now_ms, now_ms - now_ms % 1'000);
}

}  // namespace kvstore::kv
