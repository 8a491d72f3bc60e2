#include "runtime/clock.hpp"

#include <chrono>
#include <ctime>
#include <thread>

namespace kvstore::node::runtime {

uint64_t boot_time_ns() {
  timespec t{};
  clock_gettime(CLOCK_BOOTTIME, &t);
  return static_cast<uint64_t>(t.tv_sec) * 1'000'000'000 + static_cast<uint64_t>(t.tv_nsec);
}

uint64_t SystemClock::wall_ms() {
  timespec t{};
  clock_gettime(CLOCK_REALTIME, &t);
  return static_cast<uint64_t>(t.tv_sec) * 1000 + static_cast<uint64_t>(t.tv_nsec) / 1'000'000;
}

void wait_until(uint64_t limit_ms, const std::function<bool()>& done) {
  SystemClock clock;
  const uint64_t end_ms = clock.now_ms() + limit_ms;
  while (!done() && clock.now_ms() < end_ms)
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
}

}  // namespace kvstore::node::runtime
