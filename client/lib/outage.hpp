// Waiting out an outage, for watches, views, leases and locks.
#pragma once

#include <algorithm>
#include <chrono>

#include "http.hpp"
#include "lock_rules.hpp"

namespace kvstore::client {

inline constexpr std::chrono::milliseconds kOutagePause{100};

// Saturates, so that milliseconds::max() means no limit.
inline Deadline deadline_after(std::chrono::milliseconds time) {
  return Clock::now() + std::min<std::chrono::milliseconds>(time, std::chrono::years(100));
}

inline bool has_ended(const CallLimits& limits) {
  return (limits.cancel && limits.cancel->is_cancelled()) ||
         Clock::now() >= limits.deadline.value_or(Deadline::max());
}

inline bool may_pass(const Error& error) {
  return (is_temporary_failure(error) || error.kind == ErrorKind::kUnknownOutcome ||
          error.kind == ErrorKind::kMalformedResponse) &&
         error.code != "wrong_cluster";
}

// Repeats `step`, which must be safe to repeat, during an outage.
template <typename Step>
auto outlast(const CallLimits& limits, Step step) {
  for (;; sleep_unless_cancelled(limits, kOutagePause)) {
    auto result = step();
    if (result || has_ended(limits) || !may_pass(result.error())) return result;
  }
}

}  // namespace kvstore::client
