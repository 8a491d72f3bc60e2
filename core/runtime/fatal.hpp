// Reporting of errors that concern a whole replica.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>

#include "base/status.hpp"
#include "kv/repair/damaged_reads.hpp"

namespace kvstore::node::runtime {

// [any-thread] The first call stops the replica.  Its owner then restarts, replaces or ends it.
using FatalFn = std::function<void(const Status&)>;
// [any-thread] Takes an error for which kv::is_damage() holds.  The replica goes on.
using FailedReadFn = std::function<void(const Status&)>;

// Returns true if a replica has stopped, or cannot start, because of the content of its files.
inline bool is_damaged_store(const Status& why) {
  return why.code() == Code::kCorrupt || why.code() == Code::kNotFound;
}
// Returns true if it must not run again, even if all its files can be read.
inline bool is_final_damage(const Status& why) {
  return why.reason() == Reason::kUnfit || why.reason() == Reason::kContradicted;
}

// A replica that has run for this long after a failure counts as healthy again.
inline constexpr uint64_t kProbationMs = 60'000;
// A replica is not replaced twice within this time, because its disk may be failing.
inline constexpr uint64_t kReplacementIntervalMsMin = 86'400'000;

// Returns how long a damaged replica waits for its replacement, before it tries its files again.
inline uint64_t retry_pause_ms(uint32_t waits) {
  constexpr uint64_t kFirstMs = 15'000, kLongestMs = 600'000;
  return std::min(kFirstMs << std::min(std::max(waits, 1U) - 1, 8U), kLongestMs);
}

}  // namespace kvstore::node::runtime
