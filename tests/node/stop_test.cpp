// Goal: a node that stops never reports "no effect" for a verb whose entry is in its log.
// Method: a simulated leader stops after it has sent the entry, and the other nodes commit it.
#include "sim_testing.hpp"

namespace kvstore::sim::stop_test {
namespace {

Code stop_during(const std::string& verb, const std::string& json, bool fail) {
  SimCluster cluster(1);
  REQUIRE(cluster.form(3));
  cluster.run_for(kSecond);
  const size_t leader = *cluster.leader();
  REQUIRE(cluster.wait(cluster.put(leader, "k", "v")) == Code::kOk);
  REQUIRE(cluster.wait(cluster.control(leader, "lease.grant", R"({"id":7,"ttl_ms":60000})")) ==
          Code::kOk);
  const raft::RaftNode& follower = cluster[*cluster.some_follower()].node().raft();
  raft::LogId entry = cluster[leader].node().raft().log().last();
  ++entry.index.value;

  const ControlCallPtr call = cluster.control(leader, verb, json);
  REQUIRE(cluster.run_until([&] { return follower.log().last() == entry; }));
  if (fail) cluster[leader].node().fail({Code::kClosed, "the node is shutting down"});
  cluster.crash(leader);

  REQUIRE(cluster.run_until([&] { return follower.commit_index() >= entry.index; }));
  REQUIRE(follower.log().term_at(entry.index) == entry.term);
  return cluster.wait(call);
}

TEST_CASE("a verb whose entry is in the log has an unknown outcome when the node stops") {
  const std::pair<std::string, std::string> calls[] = {
      {"lease.grant", R"({"ttl_ms":60000})"},
      {"lease.revoke", R"({"id":7})"},
      {"admin.compact", R"({"revision":1})"},
      {"admin.bump-revision", R"({"revision":1000})"},
      {"cluster.add", R"({"node_id":"n4","address":"host-n4:7000"})"},
  };
  for (const auto& call : calls) {
    for (const bool fail : {true, false}) {
      CAPTURE(call.first);
      CAPTURE(fail);
      CHECK(toString(stop_during(call.first, call.second, fail)) == toString(Code::kIndeterminate));
    }
  }
}

}  // namespace
}  // namespace kvstore::sim::stop_test
