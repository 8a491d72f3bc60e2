// Goal: a node knows for how long committed entries have waited to be applied.
// Method: commit index, applied index and time are given.
#include "node/status/apply_delay.hpp"

#include <doctest/doctest.h>

namespace kvstore::node::apply_delay_test {
namespace {

TEST_CASE("the delay is that of the oldest unapplied entry") {
  ApplyDelay delay;
  delay.observe({5}, {5}, 100);
  CHECK(delay.oldest_ms(200) == 0);
  delay.observe({6}, {5}, 200);
  delay.observe({8}, {5}, 300);
  CHECK(delay.oldest_ms(400) == 200);
  delay.observe({8}, {6}, 400);
  CHECK(delay.oldest_ms(400) == 100);
  delay.observe({8}, {8}, 500);
  CHECK(delay.oldest_ms(500) == 0);
}

TEST_CASE("a steady delay is known within a few percent") {
  ApplyDelay delay;
  // Entry i is committed in millisecond i and applied 1,000 ms later.
  for (uint64_t now_ms = 1; now_ms <= 5'000; ++now_ms) {
    delay.observe({now_ms}, {now_ms > 1'000 ? now_ms - 1'000 : 0}, now_ms);
    if (now_ms > 1'000) CHECK(delay.oldest_ms(now_ms) >= 950);
    CHECK(delay.oldest_ms(now_ms) <= 1'000);
  }
}

}  // namespace
}  // namespace kvstore::node::apply_delay_test
