// The clocks of a running node.
#pragma once

#include <cstdint>
#include <functional>

#include "node/ports.hpp"

namespace kvstore::node::runtime {

// Nanoseconds of CLOCK_BOOTTIME, which keeps running while the machine is suspended. The host gives
// plugins the same clock.
uint64_t boot_time_ns();

class SystemClock : public Clock {
 public:
  uint64_t now_ms() override { return boot_time_ns() / 1'000'000; }
  uint64_t wall_ms() override;
};

// Polls `done` until it returns true, for at most `limit_ms`.
void wait_until(uint64_t limit_ms, const std::function<bool()>& done);

}  // namespace kvstore::node::runtime
