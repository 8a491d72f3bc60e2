// Goal: a lost request or response delays a pass of the verification only briefly.
// Method: a simulated cluster whose links lose messages without closing.
#include <algorithm>

#include "sim_testing.hpp"

namespace kvstore::sim::verification_test {
namespace {

uint64_t last_pass_ms(SimCluster& cluster) {
  uint64_t newest = 0;
  for (size_t i = 0; i < cluster.size(); ++i)
    newest = std::max(newest, cluster[i].node().integrity().verified_time_ms);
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

}  // namespace
}  // namespace kvstore::sim::verification_test
