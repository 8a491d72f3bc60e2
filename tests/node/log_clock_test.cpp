// Goal: log time advances with elapsed time, on whichever node leads.
// Method: manually driven clocks of nodes that started at different moments.
#include "node/requests/log_clock.hpp"

#include <doctest/doctest.h>

namespace kvstore::node::log_clock_test {
namespace {

TEST_CASE("log time starts at the first command and advances with elapsed time") {
  LogClock clock;
  clock.on_applied(0, 1'000'000);  // the node waited a long time for its cluster
  CHECK(clock.read(5'000'000) == 1);
  CHECK(clock.read(5'000'250) == 251);
  clock.on_applied(1, 5'000'300);  // an old command applied late does not rewind it
  CHECK(clock.read(5'000'300) == 301);
}

TEST_CASE("a new leader adds what passed since it applied the newest command") {
  LogClock follower;
  follower.on_applied(70'000, 10);
  CHECK(follower.read(3'600'010) == 3'670'000);
}

TEST_CASE("a node that restarts continues from the log and does not count its own uptime") {
  LogClock clock;
  clock.on_applied(70'000, 999'999'999);
  CHECK(clock.read(999'999'999) == 70'000);
}

TEST_CASE("a later time in the log moves the clock forward") {
  LogClock clock;
  clock.on_applied(100, 0);
  clock.on_applied(500, 50);
  CHECK(clock.read(60) == 510);
}

}  // namespace
}  // namespace kvstore::node::log_clock_test
