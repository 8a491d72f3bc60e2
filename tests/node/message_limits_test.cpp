// Goal: no node sends a message that a member cannot receive, whatever each node is configured to
// send.
// Method: simulated clusters with small limits; the network closes a connection that carries a
// larger message, as the transport plugins do.
#include "kv/types.hpp"
#include "sim_testing.hpp"

namespace kvstore::sim::message_limits_test {
namespace {

constexpr uint64_t kMax = 4'000;

void add_nodes(SimCluster& cluster) {
  for (size_t i = 0; i < 3; ++i) {
    node::Options& options = cluster[cluster.add_node()].config.options;
    options.message_bytes_max = kMax;
    options.raft.append_bytes_max = 800 << i;
  }
  REQUIRE(cluster.form(3));
}

Code put(SimCluster& cluster, size_t via, size_t bytes) {
  return cluster.wait(cluster.put(via, "k" + std::to_string(via), std::string(bytes, 'v')));
}

TEST_CASE("nodes that send appends of different sizes replicate to each other") {
  SimCluster cluster(3);
  add_nodes(cluster);
  for (size_t leads = 0; leads < 3; ++leads) {
    // A lagging node catches up through the largest appends that the next leader sends.
    const size_t behind = (leads + 1) % 3;
    const ControlCallPtr moved = cluster.control(
        leads, "cluster.transfer", R"({"node_id":")" + cluster[leads].name() + R"("})");
    CHECK(toString(cluster.wait(moved)) == toString(Code::kOk));
    cluster.crash(behind);
    for (int i = 0; i < 40; ++i) CHECK(toString(put(cluster, leads, 300)) == toString(Code::kOk));
    cluster[behind].start();
    CHECK(cluster.run_until([&] { return cluster.converged(); }));
  }
  CHECK(cluster.network.counts().too_large == 0);
}

TEST_CASE("a command that no message can carry is invalid, and later ones continue") {
  SimCluster cluster(4);
  add_nodes(cluster);
  for (size_t via : {0, 1, 2}) {
    const WritePtr large = cluster.put(via, "large", std::string(kMax, 'v'));
    CHECK(toString(cluster.wait(large)) == toString(Code::kInvalid));
    CHECK(large->outcome->message.find("nodes accept at most 3488") != std::string::npos);
    CHECK(toString(put(cluster, via, kMax / 2)) == toString(Code::kOk));
  }
}

TEST_CASE("a follower delivers a large result, and says so when it cannot") {
  for (const size_t bytes : {kMax / 8, kMax / 2}) {
    SimCluster cluster(10 + bytes);
    add_nodes(cluster);
    for (size_t via : {0, 1, 2}) CHECK(toString(put(cluster, via, bytes)) == toString(Code::kOk));
    kv::Txn txn;
    kv::Op read;
    read.kind = kv::Op::Kind::kGet;
    read.range.kind = kv::Range::Kind::kAll;
    kv::Op write;
    write.range.key = "one";
    txn.then_ops = {read, write};
    const size_t leader = *cluster.leader();
    for (size_t via : {0, 1, 2}) {
      const WritePtr call = cluster.propose(via, txn);
      const bool fits = via == leader || 3 * bytes < kMax;
      CHECK(toString(cluster.wait(call)) == toString(fits ? Code::kOk : Code::kIndeterminate));
      if (fits)
        CHECK(call->outcome->result.ops[0].items.size() >= 3);
      else
        CHECK(call->outcome->message.find("connect to the leader directly") != std::string::npos);
    }
  }
}

}  // namespace
}  // namespace kvstore::sim::message_limits_test
