// Goal: the catalog survives its encoding, and its changes spread the load or say why they cannot.
// Method: Placement on catalogs in memory.
#include "controller/keyspaces/placement.hpp"

#include <algorithm>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "controller/keyspaces/keyspace_survey.hpp"

namespace kvstore::node::placement_test {
namespace {

struct Fixture {
  Catalog catalog;
  std::vector<Host> hosts;
  uint32_t level = kv::kWantedReplicasLevel;

  void add_hosts(size_t count) {
    while (hosts.size() < count)
      hosts.push_back({{100 + hosts.size()}, "n" + std::to_string(hosts.size() + 1)});
  }
  Placement edit() { return {&catalog, hosts, level}; }
  void add_zones(const std::string& letters) {
    add_hosts(letters.size());
    for (size_t i = 0; i < letters.size(); ++i) hosts[i].zone = std::string(1, letters[i]);
  }
  // Lets a healthy cluster make its own changes.  Returns their number.
  size_t mend() {
    Placement::Findings found;
    for (uint64_t id = 1; id < catalog.next_replica; ++id) found.sound_voters.insert({id});
    for (const Host& host : hosts) found.room_bytes[host.id] = 0;
    Placement placement = edit();
    placement.set_findings(found);
    placement.mend();
    finish_moves();
    return placement.moves().empty() ? 0 : placement.moves().size() + mend();
  }
  // Returns the sorted zones of the replicas that stay, such as "aab".
  std::string zones(const std::string& name) {
    std::string letters;
    for (const Host& host : hosts) {
      if (catalog.find(name)->staying_on(host.name) != nullptr) letters += host.zone;
    }
    std::ranges::sort(letters);
    return letters;
  }
  Status create(const std::string& name, uint64_t replicas = 0,
                const std::vector<std::string>& nodes = {}) {
    Keyspace keyspace;
    keyspace.name = name;
    return edit().create(keyspace, {1}, replicas, nodes);
  }
  void finish_moves() {
    for (uint64_t id = 1; id < catalog.next_replica; ++id) edit().drop({id});
  }
  // The differences between the fullest and the emptiest node, in replicas and in leaders.
  std::pair<size_t, size_t> spread() {
    std::vector<size_t> replicas, leaders;
    for (const Host& host : hosts) {
      replicas.push_back(catalog.replicas_on(host.id));
      leaders.push_back(static_cast<size_t>(std::ranges::count_if(
          catalog.keyspaces, [&](const auto& k) { return k.preferred_leader().node == host.id; })));
    }
    return {std::ranges::max(replicas) - std::ranges::min(replicas),
            std::ranges::max(leaders) - std::ranges::min(leaders)};
  }
};

TEST_CASE_FIXTURE(Fixture, "new keyspaces spread their replicas and leaders evenly") {
  size_t nodes = 0;
  SUBCASE("3 nodes") {
    nodes = 3;
  }
  SUBCASE("5 nodes") {
    nodes = 5;
  }
  SUBCASE("12 nodes") {
    nodes = 12;
  }
  add_hosts(nodes);
  for (int i = 0; i < 60; ++i) {
    REQUIRE(create("s" + std::to_string(i)).ok());
    CHECK(spread().first <= 1);
    CHECK(spread().second <= 1);
  }
}

TEST_CASE_FIXTURE(Fixture, "a rebuilt learner is not the former voter on its node") {
  add_hosts(3);
  REQUIRE(create("a", 0, {"n1", "n2", "n3"}).ok());
  const Keyspace& keyspace = catalog.keyspaces.front();
  Membership members;
  Survey survey;
  const auto report = [&](size_t i, const char* state, uint64_t last_index,
                          const std::vector<std::string>& voters) {
    const ReplicaInfo& replica = keyspace.replicas[i];
    MemberInfo node = replica.member();
    node.id = replica.node;
    REQUIRE(members.add_at_stale_address(node).ok());
    nlohmann::json response{{"version", 1}};
    response["replicas"][std::to_string(replica.id.value)] = {{"state", state},
                                                              {"problem", ""},
                                                              {"auth", "off"},
                                                              {"last_index", last_index},
                                                              {"voters", voters}};
    survey.add(replica.node, response.dump());
  };
  report(0, "joining", 20, {"n1"});  // it has replayed only the beginning of the log
  report(1, "voter", 70, {"n2", "n3"});
  CHECK(survey.has_lost_quorum(keyspace, members));
  Placement placement = edit();
  placement.set_findings(survey.findings(catalog, members));
  CHECK(placement.resize("a", 1).reason() == Reason::kQuorumLoss);
}

TEST_CASE_FIXTURE(Fixture, "a recovery is not called a restore") {
  add_hosts(1);
  REQUIRE(create("a").ok());
  const ReplicaInfo survivor = catalog.keyspaces.front().replicas.front();
  REQUIRE(edit().recover("a", {}, {survivor}, survivor.node_name).ok());
  MemberInfo node = survivor.member();
  node.id = survivor.node;
  Membership members;
  REQUIRE(members.add_at_stale_address(node).ok());
  Survey survey;
  survey.add(node.id, R"({"version":1,"replicas":{}})");
  CHECK(survey.problem_of(catalog.keyspaces.front(), catalog, members, 1) ==
        "'a' is being recovered");
}

TEST_CASE_FIXTURE(Fixture, "a rebalance fills new nodes with the fewest moves") {
  add_hosts(3);
  for (int i = 0; i < 12; ++i) REQUIRE(create("s" + std::to_string(i)).ok());
  add_hosts(6);
  Placement placement = edit();
  placement.rebalance();
  CHECK(placement.moves().size() == 18);
  finish_moves();
  CHECK(spread() == std::pair<size_t, size_t>{0, 0});
  const Catalog balanced = catalog;
  edit().rebalance();
  CHECK(catalog == balanced);
}

TEST_CASE_FIXTURE(Fixture, "every command spreads over the zones and avoids the learners") {
  add_zones("aabbccdd");
  hosts[6].is_learner = hosts[7].is_learner = true;
  const std::vector<std::string> names{"p", "q", "r", "s", "t"};
  for (const std::string& name : names) REQUIRE(create(name).ok());
  SUBCASE("a creation") {}
  SUBCASE("a drain") {
    REQUIRE(edit().drain("n1").ok());
  }
  SUBCASE("a move") {
    REQUIRE(edit().move("p", catalog.find("p")->replicas[1].node_name, "").ok());
  }
  SUBCASE("a rebalance") {
    add_zones("aabbccddaaa");
    edit().rebalance();
  }
  SUBCASE("a resize") {
    REQUIRE(edit().resize("p", 5).ok());
    REQUIRE(edit().resize("p", 3).ok());
  }
  for (const std::string& name : names) CHECK(zones(name) == "abc");
}

TEST_CASE_FIXTURE(Fixture, "a bad placement is mended, unless the user has chosen it") {
  add_zones("aaa");
  REQUIRE(create("free").ok());
  REQUIRE(create("named", 0, {"n1", "n2", "n3"}).ok());
  add_zones("aaabc");
  CHECK(mend() == 2);
  CHECK(zones("free") == "abc");
  hosts[4].is_learner = true;
  CHECK(mend() == 1);
  CHECK(zones("free") == "aab");
  REQUIRE(edit().move("free", "n4", "n5").ok());
  finish_moves();
  CHECK(mend() == 0);
  CHECK(zones("named") == "aaa");
  edit().rebalance();
  for (const char* name : {"free", "named"}) CHECK(zones(name) == "aab");
}

TEST_CASE_FIXTURE(Fixture, "a keyspace of an earlier version grows with its cluster") {
  level = kv::kWantedReplicasLevel - 1;
  add_zones("aa");
  REQUIRE(create("full").ok());
  REQUIRE(create("small", 1).ok());
  CHECK(create("large", 3).code() == Code::kConflict);
  CHECK(mend() == 0);
  CHECK(catalog.encode()[0] == 1);
  level = kv::kWantedReplicasLevel;
  CHECK(mend() == 1);
  CHECK(catalog.encode()[0] == 4);
  catalog.version = 1;
  CHECK(**Catalog::decode({1, catalog.encode()}) == catalog);
  add_zones("aaaa");
  CHECK(mend() == 2);
  CHECK(zones("full") == "aaa");
  CHECK(zones("small") == "aaa");
}

TEST_CASE_FIXTURE(Fixture, "a creation that cannot succeed says why") {
  add_hosts(3);
  REQUIRE(create("events").ok());
  for (const char* name : {"", "Events", "-a", "a-", "a.b", "a/b", ".."})
    CHECK(create(name).reason() == Reason::kInvalidArgument);
  CHECK(create(std::string(64, 'a')).reason() == Reason::kInvalidArgument);
  CHECK(create("events").reason() == Reason::kKeyspaceExists);
  CHECK(create("default").reason() == Reason::kKeyspaceExists);
  CHECK(create("x", 8).message() == "a keyspace has 1 to 7 replicas");
  CHECK(create("x", 2, {"n1"}).message() == "'replicas' is 2, but 'nodes' has 1");
  CHECK(create("x", 0, {"n1", "n1"}).message() == "'nodes' lists 'n1' twice");
  CHECK(create("x", 0, {"n9"}).reason() == Reason::kNotAMember);
  // It does not quietly get fewer replicas while a node is down, but the caller may name that node.
  hosts[2].connected = false;
  CHECK(create("x").message().starts_with("no other node can take a replica of 'x'"));
  CHECK(create("x", 0, {"n1", "n2", "n3"}).ok());
}

TEST_CASE_FIXTURE(Fixture, "nodes and clusters have their limits of keyspaces") {
  add_hosts(Membership::kMembersMax);
  for (Host& host : hosts) host.name.resize(Membership::kNameBytesMax, 'x');
  for (size_t i = 0; i < Catalog::kKeyspacesMax; ++i)
    REQUIRE(create("s" + std::to_string(i), Keyspace::kReplicasMax).ok());
  CHECK(create("x").message() == "the limit of 256 keyspaces is reached: delete one");
  CHECK(catalog.encode().size() < kv::kCatalogBytesMax);

  catalog = {};
  hosts.resize(1);
  for (size_t i = 0; i < Catalog::kNodeReplicasMax; ++i)
    REQUIRE(create("s" + std::to_string(i)).ok());
  CHECK(create("x").code() == Code::kConflict);
  CHECK(create("x", 0, {hosts[0].name}).message().ends_with("the limit of 64 keyspaces"));
}

TEST_CASE_FIXTURE(Fixture, "a move that would lose data or has no target is refused") {
  add_hosts(3);
  REQUIRE(create("two", 0, {"n1", "n2"}).ok());
  CHECK(edit().move("none", "n1", "n3").reason() == Reason::kKeyspaceNotFound);
  CHECK(edit().move("two", "n3", "n1").reason() == Reason::kNotAMember);
  CHECK(edit().move("two", "n1", "n2").message() == "'n2' already has a replica of 'two'");
  CHECK(edit().move("two", "n1", "n1").message().starts_with("'two' has fewer than 3 replicas"));
  CHECK(edit().move_all("n9", "").reason() == Reason::kNotAMember);
  REQUIRE(edit().move("two", "n1", "").ok());
  CHECK(catalog.find("two")->preferred_leader().node_name == "n3");
  CHECK(edit().move("two", "n3", "n1").code() == Code::kConflict);
  finish_moves();
  CHECK(catalog.find("two")->replicas.size() == 2);
  CHECK(catalog.has_dropped({1}));
  CHECK_FALSE(catalog.has_dropped({4}));
}

TEST_CASE_FIXTURE(Fixture, "the moves of one command share the room of their target") {
  add_hosts(3);
  for (const char* name : {"a", "b", "c"}) REQUIRE(create(name, 0, {"n1"}).ok());
  Placement::Findings found;
  found.copy_bytes = {{1, 60}, {2, 60}, {3, 60}};
  found.room_bytes = {{hosts[1].id, 100}, {hosts[2].id, 120}};
  Placement placement = edit();
  placement.set_findings(found);
  REQUIRE(placement.drain("n1").ok());
  CHECK(catalog.replicas_on(hosts[1].id) == 1);
  CHECK(catalog.replicas_on(hosts[2].id) == 2);
}

TEST_CASE_FIXTURE(Fixture, "a move that is cancelled too late builds the old replica again") {
  add_hosts(2);
  REQUIRE(create("s", 0, {"n1"}).ok());
  Placement::Findings found;
  found.may_stay = {raft::NodeId{1}};
  Placement placement = edit();
  placement.set_findings(found);
  REQUIRE(placement.move("s", "n1", "n2").ok());
  REQUIRE(placement.move("s", "n2", "n1").ok());
  CHECK(catalog.find("s")->staying_on("n1")->id.value == 1);
  placement.renew({1});
  CHECK(catalog.has_dropped({1}));
  CHECK(catalog.find("s")->staying_on("n1")->id.value == 3);
  CHECK(catalog.find("s")->find({2})->leaving);
}

TEST_CASE_FIXTURE(Fixture,
                  "a catalog has format 2 only while it keeps the survivors of a recovery") {
  level = kv::kWantedReplicasLevel - 1;
  add_hosts(2);
  REQUIRE(create("s", 0, {"n1", "n2"}).ok());
  const Keyspace before = *catalog.find("s");
  for (int attempt = 0; attempt < 2; ++attempt)
    REQUIRE(edit().recover("s", {1}, {before.replicas[1]}, "n2").ok());
  CHECK(catalog.find("s")->cluster != before.cluster);
  CHECK(catalog.owner_of({2})->group == before.group);
  CHECK(catalog.has_dropped({1}));
  catalog.version = 1;
  CHECK(catalog.encode()[0] == 2);
  CHECK(**Catalog::decode({1, catalog.encode()}) == catalog);
  SUBCASE("it succeeds") {
    edit().drop({2});
  }
  SUBCASE("the keyspace is deleted") {
    REQUIRE(edit().remove("s").ok());
  }
  CHECK(catalog.has_dropped({2}));
  CHECK(catalog.encode()[0] == 1);
}

TEST_CASE_FIXTURE(Fixture, "a keyspace that shrinks loses its unreachable replicas first") {
  add_hosts(5);
  REQUIRE(create("s", 0, {"n1"}).ok());
  REQUIRE(edit().resize("s", 5).ok());
  hosts[3].connected = false;
  REQUIRE(edit().resize("s", 4).ok());
  CHECK(catalog.find("s")->staying_on("n4") == nullptr);
  CHECK(edit().resize("s", 1).code() == Code::kConflict);
  finish_moves();
  CHECK(edit().resize("s", 0).reason() == Reason::kInvalidArgument);
  REQUIRE(edit().resize("s", 1).ok());
  CHECK(catalog.find("s")->preferred_leader().node_name == "n1");
}

TEST_CASE_FIXTURE(Fixture, "a catalog survives its encoding, and a cut one is damaged") {
  add_hosts(4);
  REQUIRE(create("b").ok());
  REQUIRE(create("a").ok());
  REQUIRE(edit().move_all("n1", "").ok());
  catalog.find("a")->auth_mode = kv::auth::Mode::kOn;
  catalog.find("a")->root_password_hash = "$y$hash";
  catalog.find("a")->quota = {2, 3, 4};
  catalog.find("a")->history = kKeepUntilCompacted;
  catalog.version = 7;
  const std::string content = catalog.encode();
  CHECK(*Catalog::decode({7, content}).value() == catalog);
  for (size_t size = 0; size < content.size(); ++size)
    CHECK(Catalog::decode({7, content.substr(0, size)}).status().code() == Code::kCorrupt);
  catalog.find("a")->replicas[0].id = catalog.find("b")->replicas[0].id;
  CHECK(Catalog::decode({7, catalog.encode()}).status().code() == Code::kCorrupt);
}

}  // namespace
}  // namespace kvstore::node::placement_test
