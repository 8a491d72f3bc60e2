// Goal: a lost request or response delays a pass of the verification only briefly, and hides no
// difference.
// Method: simulated clusters whose members crash, or whose links lose messages without closing.
#include <algorithm>

#include "sim_testing.hpp"

namespace kvstore::sim::verification_test {
namespace {

uint64_t last_pass_ms(SimCluster& cluster) {
  uint64_t newest = 0;
  for (size_t i = 0; i < cluster.size(); ++i) {
    if (cluster[i].running())
      newest = std::max(newest, cluster[i].node().integrity().verified_time_ms);
  }
  return newest;
}

TEST_CASE("a lost request for a hash is repeated") {
  SimCluster cluster(63);
  while (cluster.size() < 3) cluster[cluster.add_node()].config.options.verify_interval_ms = 1'000;
  REQUIRE(cluster.form(3));
  for (int round = 0; round < 20; ++round) {
    cluster.network.faults.drop_percent = 20;
    cluster.run_for(3 * kSecond);
    cluster.network.faults.drop_percent = 0;
    // Raft waits longer after each lost append.
    REQUIRE(cluster.run_until([&] { return cluster.converged(); }, 60 * kSecond));
    const uint64_t before_ms = last_pass_ms(cluster);
    REQUIRE(cluster.run_until([&] { return last_pass_ms(cluster) != before_ms; }, 15 * kSecond));
  }
}

TEST_CASE("a member that differs is not forgotten if it leaves the pass") {
  constexpr uint64_t kHour = 3'600 * kSecond;
  uint64_t hashed_parts = 0;
  SUBCASE("before the last part") {
    hashed_parts = 1;
  }
  SUBCASE("before the result") {
    hashed_parts = 2;
  }
  SimCluster cluster(64);
  while (cluster.size() < 5)
    cluster[cluster.add_node()].config.options.verify_interval_ms = 24 * kHour / kMs;
  REQUIRE(cluster.form(5));
  SimNode& leader = cluster[cluster.leader().value()];
  SimNode& wrong = cluster[cluster.some_follower().value()];
  // The history fills the first part, after the stray pair.
  for (int i = 0; i < 4; ++i)
    REQUIRE(cluster.wait(cluster.put(0, "key", std::string(400'000, 'v'))) == Code::kOk);
  wrong.crash(SimNode::Crash::kProcess);
  wrong.set_stray_pair("wrong");
  wrong.start();

  const auto has_hashed = [&] { return wrong.hashed_parts() == hashed_parts; };
  REQUIRE(cluster.run_until(has_hashed, kHour));
  cluster.run_for(100 * kMs);
  wrong.crash(SimNode::Crash::kProcess);
  cluster.run_for(90 * kSecond);
  CHECK(leader.node().counters().state_divergences == 1);
  if (hashed_parts == 1) {
    CHECK(last_pass_ms(cluster) == 0);
    CHECK(leader.node().integrity().problem.empty());  // it would block the repair
    return;
  }
  wrong.start();
  CHECK(cluster.run_until([&] { return leader.node().counters().state_divergences == 2; }, kHour));
}

}  // namespace
}  // namespace kvstore::sim::verification_test
