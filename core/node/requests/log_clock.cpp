#include "node/requests/log_clock.hpp"

#include <algorithm>

namespace kvstore::node {

void LogClock::on_applied(uint64_t newest_time_ms, uint64_t now_ms) {
  if (time_ms_ != 0) time_ms_ += now_ms - at_ms_;
  time_ms_ = std::max(time_ms_, newest_time_ms);
  at_ms_ = now_ms;
}

uint64_t LogClock::read(uint64_t now_ms) {
  on_applied(1, now_ms);
  return time_ms_;
}

}  // namespace kvstore::node
