// Goal: the leader moves to the best zone that has a healthy voter and stays there, and each node
// knows the age of its state.
// Method: simulated clusters, in which n1 leads first.  The term counts the changes of leader.
#include "sim_testing.hpp"
#include "support/sim/sim_keyspaces.hpp"

namespace kvstore::sim::zones_test {
namespace {

constexpr uint64_t kWait = node::GroupKeeper::kPreferredMs * kMs;
const wire::Zone kFirst{"first", 0}, kSecondBest{"second", 1}, kOther{"other"};

struct Zoned : SimCluster {
  explicit Zoned(const std::vector<wire::Zone>& zones) : SimCluster(41) {
    for (const wire::Zone& zone : zones) (*this)[add_node()].config.options.zone = zone;
  }
};

// Checks that `name` leads for this long, and starts no transfer.
void check_leads(SimCluster& cluster, const std::string& name, uint64_t duration_us = 3 * kWait) {
  REQUIRE(cluster.wait_for_leader());
  SimNode& leader = cluster[*cluster.leader()];
  CHECK(leader.name() == name);
  const raft::Term term = leader.raft().term();
  CHECK_FALSE(cluster.run_until(
      [&] { return leader.raft().transferring() || leader.raft().term() != term; }, duration_us));
}

}  // namespace

TEST_CASE("zones: the leader moves to the best one that responds") {
  Zoned cluster({kOther, kSecondBest, kFirst});
  REQUIRE(cluster.form(3));
  cluster.crash(2);
  cluster.run_for(2 * kWait);
  check_leads(cluster, "n2");
  cluster[2].start();
  check_leads(cluster, "n2", kWait - kSecond);
  cluster.run_for(kWait);
  check_leads(cluster, "n3");
}

TEST_CASE("zones: a manual transfer to a worse one lasts a minute, and to an equal one for good") {
  Zoned cluster({kFirst, kFirst, kOther});
  REQUIRE(cluster.form(3));
  REQUIRE(cluster.wait(cluster.control(1, "cluster.transfer", R"({"node_id":"n2"})")) == Code::kOk);
  check_leads(cluster, "n2");
  REQUIRE(cluster.wait(cluster.control(2, "cluster.transfer", R"({"node_id":"n3"})")) == Code::kOk);
  check_leads(cluster, "n3", kWait - kSecond);
  CHECK(cluster.run_until([&] { return cluster.leader().value_or(2) != 2; }));
}

TEST_CASE("zones: nodes that prefer each other, or have no zone, do not take turns") {
  Zoned cluster({{"east", 1}, {"west", 1}, {}});
  REQUIRE(cluster.form(3));
  check_leads(cluster, "n1");
}

TEST_CASE("zones: a voter that lags does not take over") {
  Zoned cluster({kOther, kOther, kFirst});
  REQUIRE(cluster.form(3));
  cluster[2].disk_faults.stalled_until_us = cluster.world.now_us() + 3 * kWait;
  REQUIRE(cluster.wait(cluster.put(0, "k", "v")) == Code::kOk);
  check_leads(cluster, "n1", 2 * kWait);
  CHECK(cluster.run_until([&] { return cluster.leader() == 2; }, 3 * kWait));
}

TEST_CASE("zones: a voter that keeps falling silent does not take over") {
  Zoned cluster({kOther, kOther, kFirst});
  REQUIRE(cluster.form(3));
  for (int round = 0; round < 4; ++round) {
    check_leads(cluster, "n1", kWait / 2);
    cluster.isolate(2);
    check_leads(cluster, "n1", 5 * kSecond);
    cluster.network.heal();
  }
}

TEST_CASE("zones: a learner in a better one does not hide a voter") {
  Zoned cluster({kOther, kSecondBest, kFirst});
  REQUIRE(cluster.form(2));
  cluster[2].start();
  REQUIRE(cluster.wait(cluster.add_member(0, 2, /*learner=*/true)) == Code::kOk);
  cluster.run_for(2 * kWait);
  check_leads(cluster, "n2");
}

TEST_CASE("zones: the preferred leader of a keyspace only breaks ties") {
  Zoned cluster({kOther, kFirst, kFirst});
  SimKeyspaces keyspaces(&cluster);
  REQUIRE(cluster.form(3));
  const auto create = [&](const std::string& name, const std::vector<std::string>& nodes) {
    const nlohmann::json settings{{"name", name}, {"nodes", nodes}};
    REQUIRE(cluster.wait(cluster.control(0, "keyspace.create", settings.dump())) == Code::kOk);
    cluster.run_for(2 * kWait);
    return &keyspaces.group(keyspaces.catalog()->find(name)->group);
  };
  check_leads(*create("outside", {"n1", "n2"}), "n2");
  SimCluster& inside = *create("inside", {"n3", "n2", "n1"});
  REQUIRE(inside.wait(inside.control(0, "cluster.transfer", R"({"node_id":"n2"})")) == Code::kOk);
  cluster.run_for(2 * kWait);
  check_leads(inside, "n3");
}

TEST_CASE("the age of the state grows only on a node that is cut off, also after a restart") {
  Zoned cluster({{}, {}, {}, {}});
  SimKeyspaces keyspaces(&cluster);
  REQUIRE(cluster.form(3));
  REQUIRE(cluster.add_host(0, 3));
  const auto age_ms = [&](size_t i) { return cluster[i].node().state_age_ms(); };
  cluster.isolate(2);
  cluster.run_for(20 * kSecond);
  CHECK(age_ms(0) < 1'000);
  CHECK(age_ms(1) < 1'000);
  CHECK(age_ms(2) >= 20'000);
  CHECK(age_ms(3) < 5'000);
  cluster.crash(2);
  cluster[2].start();
  cluster.run_for(11 * kSecond);
  CHECK(age_ms(2) >= 10'000);
  cluster.network.heal();
  CHECK(cluster.run_until([&] { return age_ms(2) < 1'000; }));
}

}  // namespace kvstore::sim::zones_test
