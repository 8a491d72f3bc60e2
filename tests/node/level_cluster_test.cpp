// Goal: members of different versions work together, and a new feature is enabled once all support
// it.
// Method: simulated clusters of nodes whose highest feature level is set, upgraded one by one.
#include <algorithm>

#include "kv/types.hpp"
#include "kv/watch/change_reader.hpp"
#include "sim_testing.hpp"

namespace kvstore::sim::level_cluster_test {
namespace {

// A cluster whose nodes run the old version.
void form_old(SimCluster& cluster, size_t count) {
  while (cluster.size() < count) {
    cluster[cluster.add_node()].config.options.feature_level_max = wire::kVersionMin;
  }
  REQUIRE(cluster.form(count));
}

void upgrade(SimCluster& cluster, size_t i) {
  cluster.crash(i);
  cluster[i].config.options.feature_level_max = wire::kVersionMax;
  cluster[i].start();
  REQUIRE(cluster.wait_for_leader());
}

bool all_have(SimCluster& cluster, uint32_t level) {
  for (size_t i = 0; i < cluster.size(); ++i) {
    if (cluster[i].running() && cluster[i].node().applied().feature_level != level) return false;
  }
  return true;
}

// A request that needs the newest level; it changes nothing.
WritePtr ask_for_newest(SimCluster& cluster, size_t via) {
  WritePtr call = cluster.propose(via, kv::RaiseLevel{wire::kVersionMax});
  cluster.wait(call);
  return call;
}

// Returns the Unix time that a node has recorded for a successful write.
uint64_t time_of(SimCluster& cluster, size_t i, const WritePtr& write) {
  REQUIRE(cluster.wait(write) == Code::kOk);
  const uint64_t revision = write->outcome->result.revision;
  REQUIRE(cluster.run_until([&] { return cluster[i].store_revision() >= revision; }));
  std::vector<uint64_t> times;
  kv::ChangeOptions options;
  options.range.kind = kv::Range::Kind::kAll;
  const auto take = [&](const kv::ChangeView& change) {
    times.push_back(change.origin.time_ms);
    return false;
  };
  REQUIRE(kv::read_changes(*cluster[i].store().open_view().value(), {revision, 0}, options, take));
  return times.at(0);
}

TEST_CASE("changes have no time until the last member supports it") {
  SimCluster cluster(7);
  while (cluster.size() < 3)
    cluster[cluster.add_node()].config.options.feature_level_max = kv::kOriginLevel - 1;
  REQUIRE(cluster.form(3));
  for (size_t i = 0; i < 3; ++i) {
    for (size_t via = 0; via < 3; ++via)
      CHECK(time_of(cluster, via, cluster.put(via, "a", "1")) == 0);
    upgrade(cluster, i);
    cluster.run_for(5 * kSecond);
  }
  CHECK(time_of(cluster, 0, cluster.put(1, "a", "2")) != 0);
  cluster.run_for(kSecond);
  CHECK(cluster.states_agree());
}

TEST_CASE("a leader with a wrong clock affects only the times of its own changes") {
  constexpr int64_t kYearsMs = int64_t{30} * 365 * 86'400'000;
  for (const int64_t wrong_ms : {kYearsMs, -kYearsMs}) {
    SimCluster cluster(8);
    REQUIRE(cluster.form(3));
    const size_t leader = cluster.leader().value(), other = (leader + 1) % 3;
    const uint64_t start_ms = time_of(cluster, other, cluster.put(other, "a", "1"));
    const auto write_offset_ms = [&] {
      return static_cast<int64_t>(time_of(cluster, other, cluster.put(other, "a", "2")) - start_ms);
    };
    cluster[leader].wall_offset_ms = wrong_ms;
    CHECK(std::abs(write_offset_ms() - wrong_ms) < 60'000);
    cluster.crash(leader);
    cluster.run_for(10 * kSecond);
    CHECK(std::abs(write_offset_ms()) < 60'000);
  }
}

TEST_CASE("a new cluster has the newest feature level from its first command on") {
  SimCluster cluster(1);
  REQUIRE(cluster.form(1));
  const WritePtr first = cluster.put(0, "a", "1");
  CHECK(toString(cluster.wait(first)) == toString(Code::kOk));
  CHECK(cluster.run_until([&] { return all_have(cluster, wire::kVersionMax); }));
  // The first three entries are the configuration, the no-op and the feature level.
  CHECK(first->outcome->at.index == raft::Index{4});
}

// Starts two of the three members of a new cluster.
void start_majority(SimCluster& cluster) {
  for (size_t i = 0; i < 3; ++i) cluster.add_node();
  node::Membership membership =
      node::Membership::decode(
          node::Membership::bootstrap({cluster[0].id(), cluster[0].name(), cluster[0].address()}))
          .value();
  raft::Configuration configuration;
  configuration.set({.id = cluster[0].id(), .voter = true});
  for (size_t i = 1; i < 3; ++i) {
    REQUIRE(membership.admit({cluster[i].name(), cluster[i].address(), false}).ok());
    REQUIRE(membership.bind({cluster[i].id(), cluster[i].name(), cluster[i].address()}).ok());
    configuration.set({.id = cluster[i].id(), .voter = true});
  }
  configuration.context = membership.encode_context();
  wire::ClusterId id{};
  id.fill(7);
  for (size_t i = 0; i < 2; ++i) {
    cluster[i].bootstrap(id, configuration);
    cluster[i].start();
  }
}

// Sends a read, and stores the node's revision when it succeeds.
void read_revision(SimNode& node, std::vector<uint64_t>* revisions) {
  auto read = std::make_unique<node::Read>();
  read->deadline_ms = UINT64_MAX;
  read->done = node::Completion<node::ReadOutcome>([&node, revisions](node::ReadOutcome&& outcome) {
    if (outcome.code == Code::kOk) revisions->push_back(node.store_revision());
  });
  node.read(std::move(read));
}

TEST_CASE("requests that wait for the first leader never see revision 0, and have a time") {
  for (uint64_t seed = 1; seed <= 50; ++seed) {
    CAPTURE(seed);
    std::vector<uint64_t> revisions;
    SimCluster cluster(seed);
    start_majority(cluster);
    const size_t reads = 4 * cluster[0].config.options.revision_waiters_max;
    for (size_t i = 0; i < reads; ++i) read_revision(cluster[i % 2], &revisions);
    for (const WritePtr& write : {cluster.put(0, "a", "1"), cluster.put(1, "b", "1")}) {
      if (cluster.wait(write) != Code::kOk) continue;
      CHECK(write->outcome->result.revision >= 2);
      CHECK(time_of(cluster, 0, write) != 0);
    }
    REQUIRE(cluster.run_until([&] { return revisions.size() == reads; }));
    CHECK(std::ranges::min(revisions) >= 1);
  }
}

TEST_CASE("a member that never ran does not delay the first command of a new cluster") {
  SimCluster cluster(2);
  start_majority(cluster);
  REQUIRE(cluster.wait_for_leader());
  CHECK(toString(cluster.wait(cluster.put(0, "a", "1"))) == toString(Code::kOk));
  CHECK(cluster.run_until([&] { return all_have(cluster, wire::kVersionMax); }));
}

TEST_CASE("the level rises after the last member was upgraded, and requests say who is missing") {
  SimCluster cluster(3);
  form_old(cluster, 3);
  for (size_t i : {0, 1}) {
    upgrade(cluster, i);
    cluster.run_for(5 * kSecond);
    CHECK(all_have(cluster, wire::kVersionMin));
  }
  check_everywhere(cluster, "none", "(absent)");
  for (size_t via : {0, 1}) {
    const WritePtr refused = ask_for_newest(cluster, via);
    REQUIRE(refused->outcome.has_value());
    CHECK(toString(refused->outcome->code) == toString(Code::kUnsupported));
    CHECK(refused->outcome->message ==
          "this request needs feature level 7, and the cluster has level 3: upgrade n3");
  }
  upgrade(cluster, 2);
  CHECK(cluster.run_until([&] { return all_have(cluster, wire::kVersionMax); }));
  for (size_t via : {0, 1, 2})
    CHECK(toString(ask_for_newest(cluster, via)->outcome->code) == toString(Code::kOk));
  ControlCallPtr status = cluster.control(0, "cluster.status", "{}");
  cluster.wait(status);
  CHECK(json_of(status)["feature_level"] == wire::kVersionMax);
  CHECK(json_of(status)["members"][2]["feature_level_max"] == wire::kVersionMax);
  CHECK(cluster.states_agree());
}

TEST_CASE("large lease ids and long TTLs wait for older members") {
  SimCluster cluster(6);
  form_old(cluster, 3);
  const std::string grant =
      nlohmann::json{{"id", kv::kLeaseIdMax}, {"ttl_ms", kv::kLeaseTtlMsMax}}.dump();
  CHECK(cluster.wait(cluster.control(0, "lease.grant", grant)) == Code::kUnsupported);
  for (size_t i : {0, 1, 2}) upgrade(cluster, i);
  REQUIRE(cluster.run_until([&] { return all_have(cluster, wire::kVersionMax); }));
  CHECK(cluster[0].store_revision() == 1);
  CHECK(cluster.wait(cluster.control(0, "lease.grant", grant)) == Code::kOk);
}

TEST_CASE("an absent member holds the level back, as it may return with an older version") {
  SimCluster cluster(4);
  form_old(cluster, 3);
  cluster.crash(2);
  for (size_t i : {0, 1}) upgrade(cluster, i);
  cluster.run_for(10 * kSecond);
  CHECK(all_have(cluster, wire::kVersionMin));
  cluster[2].start();
  CHECK(toString(cluster.wait(cluster.put(2, "a", "1"))) == toString(Code::kOk));
  check_everywhere(cluster, "a", "1");
}

TEST_CASE("an old node cannot join a cluster of a higher level") {
  SimCluster cluster(5);
  REQUIRE(cluster.form(1));
  const size_t old = cluster.add_node();
  cluster[old].config.options.feature_level_max = wire::kVersionMin;
  cluster[old].config.options.peers = {cluster[0].address()};
  cluster[old].start();
  const ControlCallPtr added = cluster.add_member(0, old);
  CHECK(toString(cluster.wait(added)) == toString(Code::kOk));
  CHECK(json_of(added)["state"] == "pending");
  CHECK(json_of(added)["reason"].get<std::string>().find("install a newer version on 'n2'") !=
        std::string::npos);
  const ControlCallPtr health = cluster.control(old, "health", "{}");
  cluster.wait(health);
  CHECK(health->outcome->message.find("install a newer version on 'n2'") != std::string::npos);
  upgrade(cluster, old);
  CHECK(cluster.run_until([&] { return cluster.is_voter(old); }));
}

}  // namespace
}  // namespace kvstore::sim::level_cluster_test
