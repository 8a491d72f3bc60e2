// Goal: leadership moves to the voter that an operator names, if that voter can take it.
// Method: simulated clusters.
#include "sim_testing.hpp"

namespace kvstore::sim::transfer_test {

TEST_CASE("leadership stays when the voter that was named does not answer") {
  SimCluster cluster(32);
  REQUIRE(cluster.form(3));
  const size_t target = *cluster.some_follower(), leader = *cluster.leader();
  cluster.crash(target);
  cluster.run_for(3 * kSecond);
  const ControlCallPtr call = cluster.control(leader, "cluster.transfer",
                                              R"({"node_id":")" + cluster[target].name() + R"("})");
  CHECK(cluster.wait(call) == Code::kConflict);
  CHECK(json_of(call)["code"] == "no_contact");
  CHECK_FALSE(cluster[leader].raft().transferring());
}

TEST_CASE("leadership moves to the voter that was named") {
  SimCluster cluster(31);
  REQUIRE(cluster.form(3));
  size_t target = *cluster.some_follower();
  REQUIRE(cluster.wait(cluster.control(target, "cluster.transfer",
                                       R"({"node_id":")" + cluster[target].name() + R"("})")) ==
          Code::kOk);
  CHECK(cluster.run_until([&] { return cluster.leader() == target; }));
}

}  // namespace kvstore::sim::transfer_test
