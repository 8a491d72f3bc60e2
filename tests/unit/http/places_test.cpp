// Goal: the concurrency limit is never exceeded.
// Method: acquire and release slots directly and from many threads.
#include "places.hpp"

#include <thread>
#include <vector>

#include <doctest/doctest.h>

namespace kvstore::http::places_test {
TEST_CASE("slots are granted up to the limit and released by their owner") {
  Places places(2);
  REQUIRE(places.enter());
  Place first(&places);
  {
    REQUIRE(places.enter());
    const Place second(&places);
    CHECK_FALSE(places.enter());
  }
  REQUIRE(places.enter());
  Place third(&places);
  first = std::move(third);  // `third` now holds the previous slot
  CHECK(places.used() == 2);
  first.give_back();
  first.give_back();
  CHECK(places.used() == 1);
}

TEST_CASE("several slots at a time") {
  Places bytes(100);
  REQUIRE(bytes.enter(60));
  {
    const Place sixty(&bytes, 60);
    CHECK_FALSE(bytes.enter(41));
    CHECK_FALSE(bytes.enter(UINT64_MAX));
    REQUIRE(bytes.enter(40));
    const Place forty(&bytes, 40);
    CHECK_FALSE(bytes.enter());
  }
  CHECK(bytes.used() == 0);
}

TEST_CASE("concurrent threads never exceed the limit") {
  constexpr uint64_t kPlaces = 3;
  Places places(kPlaces);
  std::atomic<uint64_t> inside{0};
  std::atomic<bool> too_many{false};
  std::vector<std::thread> crowd;
  for (int i = 0; i < 5; ++i) {
    crowd.emplace_back([&] {
      for (int n = 0; n < 5000; ++n) {
        if (!places.enter()) continue;
        const Place place(&places);
        if (++inside > kPlaces) too_many.store(true);
        std::this_thread::yield();
        --inside;
      }
    });
  }
  for (std::thread& one : crowd) one.join();
  CHECK_FALSE(too_many.load());
  CHECK(places.used() == 0);
}

}  // namespace kvstore::http::places_test
