// Goal: a request ends by its deadline, even while the state's disk is slow; the node says so.
// Method: simulated nodes whose state applies nothing for a while.
#include "sim_testing.hpp"

namespace kvstore::sim::deadline_test {
namespace {

void stall_state(SimCluster& cluster, size_t node, uint64_t duration_us) {
  cluster[node].disk_faults.state_stalled_until_us = cluster.world.now_us() + duration_us;
}

TEST_CASE("a committed write that is not applied in time is unknown, and still takes effect") {
  SimCluster cluster(71);
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader();
  const size_t follower = *cluster.some_follower();
  stall_state(cluster, leader, 9 * kSecond);
  const uint64_t start_us = cluster.world.now_us();
  for (size_t node : {leader, follower}) {
    const std::string key = "k" + std::to_string(node);
    WritePtr late = cluster.put(node, key, "v", 1'000);
    CHECK(toString(cluster.wait(late)) == toString(Code::kIndeterminate));
    CHECK(late->outcome->committed == node::Committed::kUnknown);
  }
  CHECK(cluster.world.now_us() - start_us < 3 * kSecond);
  cluster.run_for(10 * kSecond);
  check_everywhere(cluster, "k" + std::to_string(leader), "v");
  check_everywhere(cluster, "k" + std::to_string(follower), "v");
}

TEST_CASE("a node whose state is slow is not ready, and says why") {
  SimCluster cluster(72);
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader();
  stall_state(cluster, leader, 9 * kSecond);
  WritePtr write = cluster.put(leader, "k", "v", 1'000);
  CHECK(toString(cluster.wait(cluster.control(leader, "health", "{}"))) == toString(Code::kOk));
  cluster.run_for(3 * kSecond);
  ControlCallPtr health = cluster.control(leader, "health", "{}");
  CHECK(toString(cluster.wait(health)) == toString(Code::kUnreachable));
  CHECK(json_of(health)["checks"]["disk"]["message"].get<std::string>().find(
            "the state store is slow") != std::string::npos);
  cluster.run_for(8 * kSecond);
  CHECK(toString(cluster.wait(cluster.control(leader, "health", "{}"))) == toString(Code::kOk));
}

TEST_CASE("a restarted node is ready only when it has applied what it missed") {
  SimCluster cluster(74);
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader(), late = (leader + 1) % 3;
  cluster.crash(late);
  REQUIRE(cluster.wait(cluster.put(leader, "k", "v")) == Code::kOk);
  cluster[late].start();
  stall_state(cluster, late, 1'500'000);
  cluster.run_for(kSecond);
  ControlCallPtr health = cluster.control(late, "health", "{}");
  CHECK(toString(cluster.wait(health)) == toString(Code::kUnreachable));
  CHECK(json_of(health)["checks"]["catchup"]["ok"] == false);
  cluster.run_for(5 * kSecond);
  CHECK(toString(cluster.wait(cluster.control(late, "health", "{}"))) == toString(Code::kOk));
}

TEST_CASE("a request for the keys of a lease waits until its deadline") {
  SimCluster cluster(73);
  REQUIRE(cluster.form(1));
  REQUIRE(cluster.wait(cluster.control(0, "lease.grant", R"({"id": 7, "ttl_ms": 60000})")) ==
          Code::kOk);
  cluster[0].disk_faults.apply_max_us = 100 * kSecond;
  const uint64_t start_us = cluster.world.now_us();
  ControlCallPtr get = cluster.control(0, "lease.get", R"({"id": 7})", 1'000);
  CHECK(toString(cluster.wait(get)) == toString(Code::kTimeout));
  CHECK(cluster.world.now_us() - start_us < 2 * kSecond);
}

}  // namespace
}  // namespace kvstore::sim::deadline_test
