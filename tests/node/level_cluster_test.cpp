// Goal: members of different versions work together, and a new feature is enabled once all support
// it, unless a member holds the level.
// Method: simulated clusters of nodes whose highest feature level is set, upgraded one by one.
#include <algorithm>

#include "kv/types.hpp"
#include "kv/watch/change_reader.hpp"
#include "sim_testing.hpp"

namespace kvstore::sim::level_cluster_test {
namespace {

bool all_have(SimCluster& cluster, uint32_t level) {
  for (size_t i = 0; i < cluster.size(); ++i) {
    if (cluster[i].running() && cluster[i].node().applied().feature_level != level) return false;
  }
  return true;
}

// A cluster whose nodes run the old version.
void form_old(SimCluster& cluster, size_t count) {
  while (cluster.size() < count) {
    cluster[cluster.add_node()].config.options.feature_level_max = wire::kVersionMin;
  }
  REQUIRE(cluster.form(count));
  REQUIRE(cluster.run_until([&] { return all_have(cluster, wire::kVersionMin); }));
}

void upgrade(SimCluster& cluster, size_t i) {
  cluster.crash(i);
  cluster[i].config.options.feature_level_max = wire::kVersionMax;
  cluster[i].start();
  REQUIRE(cluster.wait_for_leader());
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

TEST_CASE("requests that need the newest level wait while it is being raised") {
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    CAPTURE(seed);
    SimCluster cluster(seed);
    start_majority(cluster);
    const WritePtr write = cluster.propose(0, kv::RaiseLevel{wire::kVersionMax});
    const ControlCallPtr grant =
        cluster.control(1, "lease.grant", R"({"id": 9223372036854775806, "ttl_ms": 60000})");
    CHECK(toString(cluster.wait(write)) == toString(Code::kOk));
    CHECK(toString(cluster.wait(grant)) == toString(Code::kOk));
  }
}

TEST_CASE("requests wait for a raise that an earlier leader appended") {
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    CAPTURE(seed);
    SimCluster cluster(seed);
    form_old(cluster, 3);
    REQUIRE(cluster.wait(cluster.put(0, "a", "1")) == Code::kOk);
    for (size_t i = 0; i < 3; ++i) {
      cluster[i].config.options.hold_feature_level = true;
      upgrade(cluster, i);
    }
    cluster.run_for(2 * kSecond);
    const size_t leader = *cluster.leader(), follower = (leader + 1) % 3;
    cluster.isolate(leader);
    cluster.control(leader, "admin.raise-level", "{}");
    cluster.run_for(kSecond / 20);
    cluster.crash(follower);
    cluster.crash((leader + 2) % 3);
    REQUIRE(cluster.run_until([&] { return !cluster.leader(); }));
    cluster.network.heal();
    cluster.network.slow_down(cluster[leader].address(), cluster[follower].address(), 100'000);
    cluster[follower].start();
    REQUIRE(
        cluster.run_until([&] { return cluster[leader].raft().role() == raft::Role::kLeader; }));
    REQUIRE(cluster[leader].node().applied().feature_level == wire::kVersionMin);
    const WritePtr write = cluster.propose(leader, kv::RaiseLevel{wire::kVersionMax});
    CHECK(toString(cluster.wait(write)) == toString(Code::kOk));
  }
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
          "this request needs feature level 20, and the cluster has level 19: upgrade n3");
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
  cluster[old].config.cluster.peers = {cluster[0].address()};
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

void restart_as(SimCluster& cluster, size_t i, uint32_t level_max, bool holds) {
  cluster.crash(i);
  cluster[i].config.options.feature_level_max = level_max;
  cluster[i].config.options.hold_feature_level = holds;
  cluster[i].start();
  cluster.run_for(5 * kSecond);
}

// Three upgraded members with data, of which only n1 holds the previous level.
void form_held(SimCluster& cluster) {
  form_old(cluster, 3);
  REQUIRE(cluster.wait(cluster.put(0, "a", "1")) == Code::kOk);
  for (size_t i : {0, 1, 2}) restart_as(cluster, i, wire::kVersionMax, i == 0);
}

ControlCallPtr call_verb(SimCluster& cluster, size_t via, const char* verb,
                         const std::string& arguments = "{}") {
  ControlCallPtr call = cluster.control(via, verb, arguments);
  cluster.wait(call);
  REQUIRE(call->outcome.has_value());
  return call;
}

void make_leader(SimCluster& cluster, size_t i) {
  call_verb(cluster, i, "cluster.transfer", nlohmann::json{{"node_id", cluster[i].name()}}.dump());
  cluster.run_for(5 * kSecond);
  REQUIRE(cluster.leader() == i);
}

TEST_CASE("a rebuild refuses a node that is too old for the level of the other members") {
  SimCluster cluster(12);
  form_old(cluster, 3);
  for (size_t i : {0, 1}) restart_as(cluster, i, wire::kVersionMax, false);
  make_leader(cluster, 0);
  const auto rebuild_as = [&](uint32_t level_max) {
    cluster.crash(2);
    cluster[2].wipe();
    cluster[2].config.cluster.peers = {cluster[0].address()};
    cluster[2].config.options.feature_level_max = level_max;
    cluster[2].start();
    cluster.run_for(5 * kSecond);
    // The simulated network announces only the empty nodes of a repair.
    cluster[0].enter_later(0, [&](node::Node&) {
      const node::NodeView& view = cluster[2].view();
      cluster[0].controller().on_empty_node(node::make_handshake(view.identity, view.membership));
    });
    cluster.run_for(kSecond);
    return call_verb(cluster, 0, "cluster.rebuild", R"({"node_id":"n3"})");
  };
  const ControlCallPtr refused = rebuild_as(wire::kVersionMin);
  CHECK(refused->outcome->code == Code::kConflict);
  CHECK(refused->outcome->message.find("upgrade it first") != std::string::npos);
  CHECK(cluster[0].node().applied().feature_level == wire::kVersionMin);
  CHECK(rebuild_as(wire::kVersionMax)->outcome->code == Code::kOk);
  CHECK(cluster.run_until([&] { return cluster.is_voter(2); }));
}

TEST_CASE("one member holds the level whichever member leads, so that all can go back") {
  SimCluster cluster(9);
  form_held(cluster);
  for (size_t i : {0, 1, 2}) {
    make_leader(cluster, i);
    restart_as(cluster, 0, wire::kVersionMax, true);
    const nlohmann::json status = json_of(call_verb(cluster, i, "cluster.status"));
    CHECK(status["feature_level"] == wire::kVersionMin);
    CHECK(status["feature_level_max"] == wire::kVersionMax);
    CHECK(status["feature_level_held_by"] == nlohmann::json::array({"n1"}));
    const WritePtr refused = ask_for_newest(cluster, i);
    CHECK(refused->outcome->code == Code::kUnsupported);
    CHECK(refused->outcome->message ==
          "this request needs feature level 20, and the cluster has level 19, which is held by n1: "
          "run 'kvstore-client feature-level raise'");
  }
  for (size_t i : {0, 1, 2}) restart_as(cluster, i, wire::kVersionMin, false);
  check_everywhere(cluster, "a", "1");
  CHECK(all_have(cluster, wire::kVersionMin));
}

TEST_CASE("the level is held while its holder is down, and rises when it returns without a hold") {
  SimCluster cluster(10);
  form_held(cluster);
  cluster.crash(0);
  for (size_t i : {1, 2}) restart_as(cluster, i, wire::kVersionMax, false);
  REQUIRE(cluster.wait_for_leader());
  CHECK(all_have(cluster, wire::kVersionMin));
  cluster[0].config.options.hold_feature_level = false;
  cluster[0].start();
  CHECK(cluster.run_until([&] { return all_have(cluster, wire::kVersionMax); }));
}

TEST_CASE("a leader holds the level while it replays its log into an empty state") {
  SimCluster cluster(11);
  form_old(cluster, 1);
  REQUIRE(cluster.wait(cluster.put(0, "a", "1")) == Code::kOk);
  cluster.crash(0, SimNode::Crash::kPower);
  cluster[0].config.options.feature_level_max = wire::kVersionMax;
  cluster[0].config.options.hold_feature_level = true;
  cluster[0].disk_faults.state_stalled_until_us = cluster.world.now_us() + 2 * kSecond;
  cluster[0].start();
  REQUIRE(cluster.wait_for_leader());
  REQUIRE(cluster[0].node().applied().revision == 0);
  cluster.run_for(5 * kSecond);
  check_everywhere(cluster, "a", "1");
  CHECK(all_have(cluster, wire::kVersionMin));
}

TEST_CASE("the hold does not apply to a new cluster") {
  SimCluster fresh(12);
  fresh[fresh.add_node()].config.options.hold_feature_level = true;
  REQUIRE(fresh.form(1));
  CHECK(time_of(fresh, 0, fresh.put(0, "a", "1")) != 0);
  CHECK(fresh[0].machine().feature_level() == wire::kVersionMax);
}

TEST_CASE("admin.raise-level raises a held level through any member, and can be repeated") {
  SimCluster cluster(14);
  form_held(cluster);
  CHECK(call_verb(cluster, 0, "admin.raise-level", "[]")->outcome->code == Code::kInvalid);
  for (const uint32_t previous : {wire::kVersionMin, wire::kVersionMax}) {
    CHECK(json_of(call_verb(cluster, *cluster.some_follower(), "admin.raise-level")) ==
          nlohmann::json{{"feature_level", wire::kVersionMax}, {"previous", previous}});
    CHECK(cluster.run_until([&] { return all_have(cluster, wire::kVersionMax); }));
  }
  CHECK(ask_for_newest(cluster, 0)->outcome->code == Code::kOk);
  CHECK(cluster.states_agree());
}

TEST_CASE("admin.raise-level names the members that are absent or too old") {
  SimCluster cluster(15);
  form_held(cluster);
  restart_as(cluster, 1, wire::kVersionMin, false);
  make_leader(cluster, 1);
  cluster.crash(2);
  cluster.run_for(5 * kSecond);
  const ControlCallPtr refused = call_verb(cluster, 0, "admin.raise-level");
  CHECK(refused->outcome->code == Code::kConflict);
  CHECK(refused->outcome->message ==
        "cannot raise the feature level to 20: 'n2' supports at most 19: upgrade it; 'n3' is not "
        "connected: start or remove it");
  CHECK(json_of(call_verb(cluster, 0, "cluster.status"))["feature_level_max"] == wire::kVersionMin);
  CHECK(all_have(cluster, wire::kVersionMin));
}

}  // namespace
}  // namespace kvstore::sim::level_cluster_test
