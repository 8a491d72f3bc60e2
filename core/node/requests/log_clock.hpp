// Log time: the timestamp that a leader puts on commands. Ages in the state are measured with it.
//
// Log time advances with elapsed time and is independent of wall clocks. Every node continues from
// the newest timestamp that it has applied, so a new leader adds the time elapsed since then. Log
// time stops while no member is running. Data may therefore be kept longer than configured, but
// never shorter.
#pragma once

#include <cstdint>

namespace kvstore::node {

// now_ms: the node's monotonic clock.
class LogClock {
 public:
  // `newest_time_ms` is the newest timestamp of any applied command, or 0 if there is none.
  void on_applied(uint64_t newest_time_ms, uint64_t now_ms);

  // Returns the current log time. It is at least 1 and never decreases.
  uint64_t read(uint64_t now_ms);

 private:
  uint64_t time_ms_ = 0;  // as of at_ms_; 0: no log time yet
  uint64_t at_ms_ = 0;
};

}  // namespace kvstore::node
