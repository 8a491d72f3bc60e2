// Goal: a lease starts before the first message of its round is sent, and ends as soon as its
// conditions no longer hold.
// Method: feed a leader's rounds one by one, each with a timestamp.
#include "node/reads/leadership_clock.hpp"

#include <doctest/doctest.h>

namespace kvstore::node::leadership_clock_test {
namespace {

LeadershipState leadership(uint64_t round, uint64_t lease_round, uint64_t confirmed = 0) {
  LeadershipState s;
  s.leads = true;
  s.term = {3};
  s.ready = true;
  s.read_round = round;
  s.confirmed_round = confirmed;
  s.commit = {10 * round};
  s.lease = {lease_round, 600};
  return s;
}

TEST_CASE("the lease begins with its round, however late the responses come, and is shortened") {
  LeadershipClock clock(10);
  clock.observe(leadership(1, 0), 1'000);
  CHECK(clock.until_ms() == 0);
  clock.observe(leadership(2, 0), 1'100);
  clock.observe(leadership(2, 1), 1'400);
  CHECK(clock.until_ms() == 1'000 + 540);
  clock.observe(leadership(2, 2), 1'500);
  CHECK(clock.until_ms() == 1'100 + 540);
}

TEST_CASE("the lease ends with leadership, with the term and when Raft revokes it") {
  for (int way = 0; way < 3; ++way) {
    LeadershipClock clock(10);
    clock.observe(leadership(1, 1), 1'000);
    REQUIRE(clock.until_ms() == 1'540);
    LeadershipState next = leadership(1, 1);
    if (way == 0) next.leads = false;
    if (way == 1) next.term = {4}, next.lease.round = 0;
    if (way == 2) next.lease.round = 0;
    clock.observe(next, 1'001);
    CHECK(clock.until_ms() == 0);
  }
}

TEST_CASE("a single voter's lease has no end") {
  LeadershipClock clock(10);
  LeadershipState s = leadership(1, 1);
  s.lease.promise_ms = UINT64_MAX;
  clock.observe(s, 1'000);
  CHECK(clock.until_ms() == UINT64_MAX);
}

TEST_CASE("a confirmed round gives a time of certain leadership and its commit index") {
  LeadershipClock clock(10);
  clock.observe(leadership(1, 0, 0), 1'000);
  CHECK_FALSE(clock.confirmed());
  clock.observe(leadership(2, 0, 1), 1'100);
  REQUIRE(clock.confirmed());
  CHECK(clock.confirmed()->at_ms == 1'000);
  CHECK(clock.confirmed()->commit == raft::Index{10});
  LeadershipState early = leadership(1, 0, 0);
  early.term = {5};
  early.ready = false;  // its commit index may be old
  clock.observe(early, 2'000);
  early.confirmed_round = 1;
  early.ready = true;
  clock.observe(early, 2'050);
  CHECK_FALSE(clock.confirmed());
}

TEST_CASE("the number of tracked unanswered rounds is bounded") {
  LeadershipClock clock(10);
  for (uint64_t round = 1; round <= 10'000; ++round)
    clock.observe(leadership(round, 0), 1'000 + round);
  clock.observe(leadership(10'000, 9'999, 9'999), 20'000);
  CHECK(clock.until_ms() <= 1'000 + 256 + 540);  // uses an older round, which is safe
  clock.observe(leadership(10'001, 9'999, 9'999), 30'000);
  clock.observe(leadership(10'001, 10'001, 10'001), 30'001);
  CHECK(clock.until_ms() == 30'540);
}

}  // namespace
}  // namespace kvstore::node::leadership_clock_test
