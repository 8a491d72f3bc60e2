// Goal: the concurrency limit is never exceeded.
// Method: acquire and release slots directly and from many threads.
#include "api/concurrency_limit.hpp"

#include <thread>
#include <vector>

#include <doctest/doctest.h>

namespace kvstore::api::concurrency_limit_test {
TEST_CASE("slots are granted up to the limit and released by their owner") {
  ConcurrencyLimit slots(2);
  REQUIRE(slots.try_acquire());
  Permit first(&slots);
  {
    REQUIRE(slots.try_acquire());
    const Permit second(&slots);
    CHECK_FALSE(slots.try_acquire());
  }
  REQUIRE(slots.try_acquire());
  Permit third(&slots);
  first = std::move(third);  // `third` now holds the previous slot
  CHECK(slots.used() == 2);
  first.release();
  first.release();
  CHECK(slots.used() == 1);
}

TEST_CASE("several slots at a time") {
  ConcurrencyLimit bytes(100);
  REQUIRE(bytes.try_acquire(60));
  {
    const Permit sixty(&bytes, 60);
    CHECK_FALSE(bytes.try_acquire(41));
    CHECK_FALSE(bytes.try_acquire(UINT64_MAX));
    REQUIRE(bytes.try_acquire(40));
    const Permit forty(&bytes, 40);
    CHECK_FALSE(bytes.try_acquire());
  }
  CHECK(bytes.used() == 0);
}

TEST_CASE("concurrent threads never exceed the limit") {
  constexpr uint64_t kSlots = 3;
  ConcurrencyLimit slots(kSlots);
  std::atomic<uint64_t> inside{0};
  std::atomic<bool> too_many{false};
  std::vector<std::thread> crowd;
  for (int i = 0; i < 5; ++i) {
    crowd.emplace_back([&] {
      for (int n = 0; n < 5000; ++n) {
        if (!slots.try_acquire()) continue;
        const Permit permit(&slots);
        if (++inside > kSlots) too_many.store(true);
        std::this_thread::yield();
        --inside;
      }
    });
  }
  for (std::thread& one : crowd) one.join();
  CHECK_FALSE(too_many.load());
  CHECK(slots.used() == 0);
}

}  // namespace kvstore::api::concurrency_limit_test
