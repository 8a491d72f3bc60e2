// Goal: a member's address changes once the member answers there, and a node that does not take
// part is not reported as added. Method: simulated clusters.
#include "sim_testing.hpp"

namespace kvstore::sim::address_test {
namespace {

TEST_CASE("a member that moved to another address is reached there") {
  SimCluster cluster(29);
  REQUIRE(cluster.form(3));
  size_t moving = *cluster.some_follower();
  size_t via = moving == 0 ? 1 : 0;
  cluster.crash(moving);
  cluster[moving].config.address = "elsewhere:7000";
  cluster[moving].start();
  REQUIRE(cluster.wait(cluster.add_member(via, moving)) == Code::kOk);
  REQUIRE(cluster.run_until([&] { return cluster.converged(); }));
  CHECK(cluster.wait(cluster.put(moving, "k", "v")) == Code::kOk);
  ControlCallPtr taken =
      cluster.control(via, "cluster.add", R"({"node_id":"n9","address":"elsewhere:7000"})");
  CHECK(cluster.wait(taken) == Code::kConflict);
  CHECK(json_of(taken)["code"] == "address_taken");
}

TEST_CASE("a node that is added by address alone provides its name and keeps the id") {
  SimCluster cluster(61);
  REQUIRE(cluster.form(3));
  const size_t via = *cluster.some_follower(), joining = cluster.add_node();
  const std::string request = nlohmann::json{{"address", cluster[joining].address()}}.dump();
  const ControlCallPtr added = cluster.control(via, "cluster.add", request);
  REQUIRE(cluster.wait(added) == Code::kOk);
  CHECK(json_of(added)["state"] == "pending");
  CHECK(cluster.wait(cluster.control(via, "cluster.add", request)) == Code::kConflict);

  cluster.crash(*cluster.leader());
  cluster[joining].start();
  REQUIRE(cluster.run_until([&] { return cluster.is_voter(joining); }));
  const ControlCallPtr status = cluster.control(joining, "cluster.status", R"({"local":true})");
  REQUIRE(cluster.wait(status) == Code::kOk);
  CHECK(json_of(status)["source"] == "local");
  CHECK(json_of(status)["members"].size() == 4);
  CHECK(json_of(status)["node"]["admission_id"] == json_of(added)["id"]);

  // The placeholder is no longer a name.
  const nlohmann::json late = {
      {"node_id", json_of(added)["node_id"]}, {"address", "h:1"}, {"existing", true}};
  CHECK(cluster.wait(cluster.control(via, "cluster.add", late.dump())) == Code::kNotFound);
}

ControlCallPtr add(SimCluster& cluster, size_t via, const std::string& name,
                   const std::string& address) {
  return cluster.control(
      via, "cluster.add",
      nlohmann::json{{"node_id", name}, {"address", address}, {"timeout_ms", 2000}}.dump());
}

void check_no_contact(SimCluster& cluster, const ControlCallPtr& call, const char* words) {
  CHECK(cluster.wait(call) == Code::kConflict);
  CHECK(json_of(call)["code"] == "no_contact");
  CHECK_MESSAGE(call->outcome->message.find(words) != std::string::npos, call->outcome->message);
}

TEST_CASE("a member keeps its address until it answers at the new one") {
  SimCluster cluster(60);
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader(), follower = *cluster.some_follower();
  const size_t third = 3 - leader - follower;
  const std::string name = cluster[follower].name();
  const auto stands = [&] {
    const node::MemberInfo* member = cluster[leader].node().membership().find_name(name);
    return member != nullptr && member->address == cluster[follower].address() &&
           cluster.leader() == leader;
  };
  check_no_contact(cluster, add(cluster, third, name, "nowhere:1"), "no kvstore node responds");
  CHECK(stands());
  check_no_contact(cluster, add(cluster, third, cluster[leader].name(), "nowhere:1"),
                   "advertises the address");
  CHECK(stands());
  // An empty node, and one of another cluster.
  const size_t foreign_node = cluster.add_node();
  cluster[foreign_node].start();
  check_no_contact(cluster, add(cluster, third, name, cluster[foreign_node].address()),
                   "is not admitted");
  cluster.crash(foreign_node);
  wire::ClusterId other{};
  other.fill(7);
  cluster[foreign_node].bootstrap(other);
  cluster[foreign_node].start();
  check_no_contact(cluster, add(cluster, third, name, cluster[foreign_node].address()),
                   "belongs to cluster");
  CHECK(stands());
  // As a new member it stays pending, and the response says why.
  const ControlCallPtr pending =
      add(cluster, third, cluster[foreign_node].name(), cluster[foreign_node].address());
  REQUIRE(cluster.wait(pending) == Code::kOk);
  CHECK(json_of(pending)["state"] == "pending");
  CHECK(json_of(pending)["blocked"] == true);
  CHECK(json_of(pending)["reason"].get<std::string>().find("belongs to cluster") !=
        std::string::npos);
}

TEST_CASE("adding a dead or wiped member does not return OK") {
  SimCluster cluster(61);
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader(), follower = *cluster.some_follower();
  cluster.crash(follower);
  check_no_contact(cluster, cluster.add_member(leader, follower), "no kvstore node responds");
  cluster[follower].wipe();
  cluster[follower].start();
  check_no_contact(cluster, cluster.add_member(leader, follower), "remove");
  ControlCallPtr status = cluster.control(leader, "cluster.status", "{}");
  REQUIRE(cluster.wait(status) == Code::kOk);
  CHECK(json_of(status)["members"][follower]["problem"].get<std::string>().find("wiped") !=
        std::string::npos);
  CHECK_FALSE(json_of(status)["members"][leader].contains("problem"));
  // It can still be demoted.
  CHECK(cluster.wait(cluster.add_member(leader, follower, true)) == Code::kOk);
}

}  // namespace
}  // namespace kvstore::sim::address_test
