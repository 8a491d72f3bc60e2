// Goal: the leader enforces the access rules on verbs and leases, whichever node was asked, and the
// cluster's own work continues while auth is on.
// Method: simulated clusters in virtual time.  Requests go to the nodes without a first check, as
// from a node whose rules are out of date.
#include "sim_testing.hpp"
#include "support/sample_rules.hpp"

namespace kvstore::sim::access_cluster_test {
namespace {

using namespace kvstore::test;
using kv::auth::Mode;
using nlohmann::json;

struct Secured {
  SimCluster cluster;
  uint64_t rules_revision = 1;

  explicit Secured(uint64_t seed, Mode mode = Mode::kOn) : cluster(seed) {
    for (size_t i = 0; i < 3; ++i) {
      node::Options& options = cluster[cluster.add_node()].config.options;
      options.trailing_entries = 5;
      options.sync_interval_ms = 200;
      options.upload_idle_ms = 1'000;
      options.history.keep_revisions = options.history.keep_ms = 1;
    }
    REQUIRE(cluster.form(3));
    REQUIRE(cluster.wait(cluster.propose(follower(), sample_rules(mode))) == Code::kOk);
    settle();
  }

  size_t leader() { return *cluster.leader(); }
  size_t follower() { return *cluster.some_follower(); }
  void settle() {
    REQUIRE(cluster.run_until([&] { return cluster.converged(); }));
  }

  template <typename... Records>
  void change(const Records&... records) {
    cluster.caller = {kRootUser, 0, 0, rules_revision};
    const kv::auth::Change next = rules_change(rules_revision++, Mode::kOn, records...);
    REQUIRE(cluster.wait(cluster.propose(leader(), next)) == Code::kOk);
  }
  ControlCallPtr call(uint64_t user, const std::string& verb, const json& args = json::object()) {
    cluster.caller = {user};
    ControlCallPtr started = cluster.control(follower(), verb, args.dump());
    cluster.wait(started);
    return started;
  }
  Code code(uint64_t user, const std::string& verb, const json& args = json::object()) {
    return call(user, verb, args)->outcome->code;
  }
  Code put(uint64_t user, const std::string& key, uint64_t lease = 0, uint64_t ttl_ms = 0) {
    kv::Txn txn;
    kv::Op& op = txn.then_ops.emplace_back();
    op.range.key = key;
    op.lease = lease;
    op.ttl_ms = ttl_ms;
    cluster.caller = {user};
    const WritePtr write = cluster.propose(follower(), txn);
    const Code code = cluster.wait(write);
    CHECK(write->outcome->committed ==
          (code == Code::kOk ? node::Committed::kYes : node::Committed::kNo));
    return code;
  }
  void grant(uint64_t user, uint64_t id, uint64_t ttl_ms = 600'000) {
    REQUIRE(code(user, "lease.grant", {{"id", id}, {"ttl_ms", ttl_ms}}) == Code::kOk);
  }
  std::vector<uint64_t> list(uint64_t user, const json& args = json::object()) {
    std::vector<uint64_t> ids;
    const json listed = json_of(call(user, "lease.list", args));
    for (const json& lease : listed["leases"]) ids.push_back(lease["id"]);
    return ids;
  }

  // Makes a new leader of a follower that applies nothing for a second, from before `before`.
  size_t elect_lagging(const std::function<void()>& before) {
    const size_t next = follower();
    cluster[next].disk_faults.state_stalled_until_us = cluster.world.now_us() + kSecond;
    before();
    cluster.caller = {kRootUser};
    cluster.control(leader(), "cluster.transfer", json{{"node_id", cluster[next].name()}}.dump());
    REQUIRE(cluster.run_until([&] { return cluster.leader() == next; }));
    REQUIRE(cluster[next].machine().rules_stamp() < rules_revision);
    return next;
  }
};

TEST_CASE("the leader refuses each of its verbs to a caller without the permission") {
  Secured s(1);
  const std::string moved = s.cluster[s.follower()].name();
  const json args = {{"node_id", moved}, {"address", "evil:1"}, {"revision", 1}};
  const raft::Index last = s.cluster[s.leader()].raft().log().last().index;
  for (const char* verb :
       {"cluster.members", "cluster.add", "cluster.remove", "cluster.moved", "cluster.transfer",
        "admin.compact", "admin.bump-revision", "admin.raise-level", "admin.hash"}) {
    CAPTURE(verb);
    CHECK(s.code(0, verb, args) == Code::kUnauthenticated);
    CHECK(s.code(kAlice, verb, args) == Code::kDenied);
    CHECK(s.cluster.wait(s.cluster.control(s.leader(), verb, args.dump())) == Code::kDenied);
  }
  for (const char* verb :
       {"lease.grant", "lease.revoke", "lease.keepalive", "lease.list", "lease.get"}) {
    CAPTURE(verb);
    CHECK(s.code(0, verb) == Code::kUnauthenticated);
    CHECK(json_of(s.call(999, verb))["code"] == "invalid_token");
  }
  CHECK(s.cluster[s.leader()].raft().log().last().index == last);

  CHECK(s.code(kOlga, "admin.compact", {{"revision", 1}}) == Code::kOk);
  CHECK(s.code(kOlga, "admin.bump-revision", {{"revision", 100}}) == Code::kOk);
  CHECK(s.code(kOlga, "admin.raise-level") == Code::kDenied);
  CHECK(s.code(kRootUser, "admin.raise-level") == Code::kOk);
  CHECK(json_of(s.call(kOlga, "admin.hash"))["complete"] == true);
  CHECK(s.code(kOlga, "cluster.remove", {{"node_id", moved}}) == Code::kOk);
}

TEST_CASE("root raises a held level while auth is on") {
  SimCluster cluster(9);
  node::Options& options = cluster[cluster.add_node()].config.options;
  options.feature_level_max = wire::kVersionMin;
  options.hold_feature_level = true;
  REQUIRE(cluster.form(1));
  cluster.run_for(kSecond);
  REQUIRE(cluster.wait(cluster.propose(0, sample_rules(Mode::kOn))) == Code::kOk);
  cluster.crash(0);
  options.feature_level_max = wire::kVersionMax;
  cluster[0].start();
  cluster.run_for(5 * kSecond);
  cluster.caller = {kRootUser};
  const ControlCallPtr raise = cluster.control(0, "admin.raise-level", "{}");
  REQUIRE(cluster.wait(raise) == Code::kOk);
  CHECK(json_of(raise)["previous"] == wire::kVersionMin);
  CHECK(cluster[0].machine().feature_level() == wire::kVersionMax);
}

TEST_CASE("a write without the permission is not committed") {
  Secured s(2);
  CHECK(s.put(0, "app/a") == Code::kUnauthenticated);
  CHECK(s.put(kAlice, "secret") == Code::kDenied);
  CHECK(s.put(kAlice, "app/a") == Code::kOk);
}

TEST_CASE("a new leader that lags neither misses a revocation nor refuses a grant") {
  Secured s(3);
  // The leader searches only the start of a long backlog for changes.
  size_t backlog_bytes = 0;
  SUBCASE("short backlog") {}
  SUBCASE("long backlog") {
    backlog_bytes = 100'000;
  }
  const size_t leader = s.elect_lagging([&] {
    s.cluster.caller = {kRootUser};
    s.cluster.put(s.leader(), "a", std::string(backlog_bytes, 'x'));
    s.change(kv::auth::User{"olga", kOlga, 1, "", {}},
             kv::auth::User{"bob", kBob, 1, "", {kOpsRole}});
  });
  s.cluster.caller = {kOlga, 0, 0, 1};
  const ControlCallPtr revoked =
      s.cluster.control(leader, "cluster.add", R"({"node_id":"n9","address":"evil:1"})");
  s.cluster.caller = {kBob, 0, 0, 2};
  const ControlCallPtr granted = s.cluster.control(leader, "admin.hash", "{}");
  CHECK(s.cluster.wait(revoked) == Code::kDenied);
  CHECK(s.cluster.wait(granted) == Code::kOk);
}

TEST_CASE("a verb that becomes a command is checked at its position in the log") {
  Secured s(4);
  s.cluster.caller = {kRootUser, 0, 0, 1};
  const WritePtr revocation = s.cluster.propose(
      s.leader(), rules_change(1, Mode::kOn, kv::auth::User{"olga", kOlga, 2, "", {kOpsRole}}));
  s.cluster.caller = {kOlga, 1, 0, 1};
  for (const ControlCallPtr& call :
       {s.cluster.control(s.leader(), "admin.compact", R"({"revision":1})"),
        s.cluster.control(s.leader(), "admin.bump-revision", R"({"revision":100})"),
        s.cluster.control(s.leader(), "lease.grant", R"({"ttl_ms":1000})")}) {
    CHECK(s.cluster.wait(call) == Code::kUnauthenticated);
    CHECK(json_of(call)["code"] == "invalid_token");
  }
  CHECK(s.cluster.wait(revocation) == Code::kOk);
}

TEST_CASE("only its owner and root can use a lease, also after a failover") {
  Secured s(5, Mode::kOff);
  s.grant(0, 2);
  s.grant(0, 5);
  REQUIRE(s.put(0, "secret", 5) == Code::kOk);
  REQUIRE(s.put(0, "app/old", 2) == Code::kOk);
  s.change();
  s.grant(kAlice, 1);
  s.grant(kBob, 3);
  s.grant(kAlice, 4);
  const size_t old = s.leader();
  s.cluster.crash(old);
  REQUIRE(s.cluster.wait_for_leader());
  s.cluster[old].start();
  s.settle();

  for (const char* verb : {"lease.keepalive", "lease.get", "lease.revoke"}) {
    CAPTURE(verb);
    CHECK(s.code(kBob, verb, {{"id", 1}}) == Code::kDenied);
  }
  CHECK(s.list(kAlice) == std::vector<uint64_t>{1, 2, 4, 5});
  CHECK(s.list(kAlice, {{"after", 1}, {"limit", 2}}) == std::vector<uint64_t>{2, 4});
  CHECK(s.list(kBob) == std::vector<uint64_t>{2, 3, 5});
  CHECK(s.list(kRootUser) == std::vector<uint64_t>{1, 2, 3, 4, 5});
  CHECK(s.code(kBob, "lease.keepalive", {{"id", 5}}) == Code::kOk);
  CHECK(s.call(kBob, "lease.get", {{"id", 5}})->outcome->message ==
        "user 'bob' has no read permission for a key of lease 5");
  CHECK(s.code(kBob, "lease.revoke", {{"id", 5}}) == Code::kDenied);
  for (const char* verb : {"lease.keepalive", "lease.get", "lease.revoke"}) {
    CAPTURE(verb);
    CHECK(s.code(kAlice, verb, {{"id", 1}}) == Code::kOk);
    CHECK(s.code(kBob, verb, {{"id", 2}}) == Code::kOk);
    CHECK(s.code(kRootUser, verb, {{"id", 4}}) == Code::kOk);
  }
  s.grant(kBob, 1);
  CHECK(s.list(kAlice) == std::vector<uint64_t>{5});
  CHECK(s.list(kBob) == std::vector<uint64_t>{1, 3, 5});
}

TEST_CASE("the leases of a deleted user end, but a short one not before its TTL") {
  Secured s(13);
  s.grant(kAlice, 1);
  s.grant(kBob, 2);
  s.grant(kBob, 3, 30'000);
  REQUIRE(s.put(kBob, "app/leased", 2) == Code::kOk);
  REQUIRE(s.put(kBob, "app/ttl", 0, 600'000) == Code::kOk);
  kv::auth::Change deletion = rules_change(1, Mode::kOn);
  deletion.deletes = {"auth/user/bob"};
  s.cluster.caller = {kRootUser, 0, 0, 1};
  REQUIRE(s.cluster.wait(s.cluster.propose(s.leader(), deletion)) == Code::kOk);
  s.cluster.run_for(kSecond);
  CHECK(s.list(kRootUser) == std::vector<uint64_t>{1, 3});
  CHECK(s.cluster[s.leader()].list("app/").size() == 1);
  s.cluster.run_for(30 * kSecond);
  CHECK(s.list(kRootUser) == std::vector<uint64_t>{1});
}

TEST_CASE("another user's revocation does not reach the log") {
  Secured s(6);
  s.grant(kAlice, 1);
  s.settle();
  const raft::Index last = s.cluster[s.leader()].raft().log().last().index;
  CHECK(s.code(kBob, "lease.revoke", {{"id", 1}}) == Code::kDenied);
  CHECK(s.cluster[s.leader()].raft().log().last().index == last);
}

TEST_CASE("leases expire, uploads are swept and the history is compacted while auth is on") {
  Secured s(7);
  s.grant(kAlice, 1, 2'000);
  REQUIRE(s.put(kAlice, "app/leased", 1) == Code::kOk);
  REQUIRE(s.put(kAlice, "app/ttl", 0, 2'000) == Code::kOk);
  REQUIRE(s.cluster.wait(s.cluster.propose(s.leader(), kv::UploadPart{9, 0, "x"})) == Code::kOk);
  SimNode& leader = s.cluster[s.leader()];
  CHECK(s.cluster.run_until(
      [&] {
        const node::AppliedReport& applied = leader.node().applied();
        return leader.list("app/").empty() && applied.open_uploads == 0 &&
               applied.compacted_revision > 1;
      },
      120 * kSecond));
}

TEST_CASE("nodes ask the leader for themselves while auth is on") {
  Secured s(8);
  CHECK(json_of(s.call(kAlice, "cluster.status"))["source"] == "leader");

  // Only the followers can report that the leader has moved.
  const size_t moving = s.leader(), via = s.follower();
  const raft::NodeId id = s.cluster[moving].id();
  s.cluster.crash(moving);
  s.cluster[moving].config.address = "elsewhere:7000";
  s.cluster[moving].start();
  CHECK(s.cluster.run_until(
      [&] { return s.cluster[via].node().membership().find(id)->address == "elsewhere:7000"; }));
}

TEST_CASE("with a full disk the rules can be changed, and a user's put is refused") {
  Secured s(9);
  s.cluster[s.follower()].disk_faults.free_bytes = 0;
  s.cluster.run_for(kSecond);
  CHECK(s.put(kAlice, "app/a") == Code::kNoSpace);
  s.change(app_role(kv::auth::kRead));
  kv::Txn removal;
  removal.then_ops.emplace_back().kind = kv::Op::Kind::kDelete;
  removal.then_ops[0].range.key = "app/a";
  s.cluster.caller = {kAlice, 0, 0, 1};
  CHECK(s.cluster.wait(s.cluster.propose(s.follower(), removal)) == Code::kDenied);
}

TEST_CASE("a node that joins gets the rules with its snapshot") {
  Secured s(10);
  for (int i = 0; i < 20; ++i) REQUIRE(s.put(kAlice, "app/a") == Code::kOk);
  s.cluster.run_for(2 * kSecond);
  const size_t joiner = s.cluster.add_node();
  s.cluster[joiner].start();
  s.cluster.caller = {kOlga};
  REQUIRE(s.cluster.wait(s.cluster.add_member(s.follower(), joiner)) == Code::kOk);
  s.settle();
  CHECK(s.cluster[joiner].snapshots_received() > 0);
  CHECK(s.cluster[joiner].machine().rules()->mode() == Mode::kOn);
  CHECK(s.put(kAlice, "secret") == Code::kDenied);
  s.settle();
  CHECK(s.cluster.states_agree());
}

TEST_CASE("a node of the previous version cannot join a secured cluster") {
  Secured s(12);
  const size_t old = s.cluster.add_node();
  s.cluster[old].config.options.feature_level_max = wire::kVersionMin;
  s.cluster[old].start();
  s.cluster.caller = {kOlga};
  const ControlCallPtr added = s.cluster.add_member(s.follower(), old);
  REQUIRE(s.cluster.wait(added) == Code::kOk);
  CHECK(json_of(added)["state"] == "pending");
  CHECK(json_of(added)["reason"].get<std::string>().ends_with("install a newer version on 'n4'"));
}

}  // namespace
}  // namespace kvstore::sim::access_cluster_test
