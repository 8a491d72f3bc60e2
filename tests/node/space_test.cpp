// Goal: while a member's disk is nearly full, writes that add data are rejected before they reach
// the log, and everything else continues.
// Method: simulated nodes are told how much is free.
#include "sim_testing.hpp"
#include "support/mirroring.hpp"

namespace kvstore::sim::space_test {
namespace {

constexpr uint64_t kReserve = 256 << 20;

// Reports free space to the node, as its disk monitor would.
void set_free(SimCluster& cluster, size_t node, uint64_t bytes) {
  cluster[node].disk_faults.free_bytes = bytes;
  cluster.run_for(100 * kMs);
}

kv::Txn removal(const std::string& key) {
  kv::Txn txn;
  kv::Op op;
  op.kind = kv::Op::Kind::kDelete;
  op.range.key = key;
  txn.then_ops.push_back(op);
  return txn;
}

TEST_CASE("the leader's full disk refuses puts, from any node, until there is space") {
  SimCluster cluster(41);
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader();
  const size_t follower = *cluster.some_follower();
  REQUIRE(cluster.wait(cluster.put(leader, "k", "v")) == Code::kOk);
  set_free(cluster, leader, kReserve - 1);
  const raft::Index last = cluster[leader].raft().log().last().index;
  for (size_t i : {leader, follower}) {
    WritePtr refused = cluster.put(i, "k", "w");
    CHECK(cluster.wait(refused) == Code::kNoSpace);
    CHECK(refused->outcome->committed == node::Committed::kNo);
    CHECK(refused->outcome->message.find(cluster[leader].name()) != std::string::npos);
  }
  kv::UploadPart part;
  part.upload_id = 9;
  part.bytes = std::string(kv::kPartBytes, 'x');
  CHECK(cluster.wait(cluster.propose(follower, part)) == Code::kNoSpace);
  CHECK(cluster[leader].raft().log().last().index == last);

  ReadCallPtr read = cluster.get(follower, "k");
  CHECK(cluster.wait(read) == Code::kOk);
  CHECK(read->value == "v");
  CHECK(cluster.wait(cluster.propose(follower, removal("k"))) == Code::kOk);

  set_free(cluster, leader, kReserve + 1);  // not enough yet
  CHECK(cluster.wait(cluster.put(leader, "k", "w")) == Code::kNoSpace);
  set_free(cluster, leader, kReserve + kReserve / 8);
  CHECK(cluster.wait(cluster.put(leader, "k", "w")) == Code::kOk);
}

TEST_CASE("a follower's full disk refuses puts while the follower is reachable") {
  SimCluster cluster(42);
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader();
  const size_t follower = *cluster.some_follower();
  set_free(cluster, follower, 1);
  cluster.run_for(kSecond);
  WritePtr refused = cluster.put(leader, "k", "w");
  CHECK(cluster.wait(refused) == Code::kNoSpace);
  CHECK(refused->outcome->message.find(cluster[follower].name()) != std::string::npos);
  ControlCallPtr health = cluster.control(follower, "health", "{}");
  CHECK(cluster.wait(health) == Code::kOk);
  CHECK(health->outcome->json.find("\"degraded\"") != std::string::npos);
  CHECK(health->outcome->json.find("disk_reserve_bytes") != std::string::npos);
  // The full disk of a node that is down no longer blocks writes.
  cluster.crash(follower);
  cluster.run_for(5 * kSecond);
  CHECK(cluster.wait(cluster.put(leader, "k", "w")) == Code::kOk);
}

// Deleted values move to the history first, so deleting them all at once would need as much space
// again.
TEST_CASE("deletions on a full disk wait until earlier history is compacted") {
  constexpr uint64_t kSmallReserve = 64 << 10;
  constexpr size_t kKeys = 40;
  SimCluster cluster(43);
  for (size_t i = 0; i < 3; ++i) {
    cluster[cluster.add_node()].config.options.disk_reserve_bytes = kSmallReserve;
  }
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader();
  const std::string value(4'000, 'x');
  for (size_t i = 0; i < kKeys; ++i) {
    REQUIRE(cluster.wait(cluster.put(leader, "k" + std::to_string(i), value)) == Code::kOk);
  }
  set_free(cluster, leader, kSmallReserve - 1);
  std::vector<WritePtr> deletions;
  for (size_t i = 0; i < kKeys; ++i) {
    deletions.push_back(cluster.propose(i % 3, removal("k" + std::to_string(i))));
  }
  uint64_t most = 0;
  const bool done = cluster.run_until([&] {
    most = std::max(most, cluster[leader].node().applied().history_bytes);
    return std::all_of(deletions.begin(), deletions.end(),
                       [](const WritePtr& deletion) { return deletion->outcome.has_value(); });
  });
  CHECK(done);
  for (const WritePtr& deletion : deletions) CHECK(deletion->outcome->code == Code::kOk);
  CHECK(most < kSmallReserve / 4);
}

TEST_CASE("a follower's full disk limits the rate of history, not the number of deletes") {
  constexpr uint64_t kSmallReserve = 64 << 10;
  SimCluster cluster(45);
  for (size_t i = 0; i < 3; ++i) {
    cluster[cluster.add_node()].config.options.disk_reserve_bytes = kSmallReserve;
  }
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader();
  const std::vector<std::string> keys{"a", "b", "c", "d"};
  for (const std::string& key : keys) {
    REQUIRE(cluster.wait(cluster.put(leader, key, "v")) == Code::kOk);
    REQUIRE(cluster.wait(cluster.put(leader, key + key, std::string(8'000, 'x'))) == Code::kOk);
  }
  set_free(cluster, *cluster.some_follower(), 1);
  cluster.run_for(kSecond);
  const auto time_to_delete = [&](bool large) {
    const uint64_t begin_us = cluster.world.now_us();
    for (const std::string& key : keys) {
      REQUIRE(cluster.wait(cluster.propose(leader, removal(large ? key + key : key))) == Code::kOk);
    }
    return cluster.world.now_us() - begin_us;
  };
  CHECK(time_to_delete(false) < kSecond);
  CHECK(time_to_delete(true) > 5 * kSecond);
}

TEST_CASE("a key expires while deletes wait for a follower's disk") {
  SimCluster cluster(47);
  for (size_t i = 0; i < 3; ++i) {
    cluster[cluster.add_node()].config.options.disk_reserve_bytes = 64 << 10;
  }
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader();
  constexpr int kKeys = 8;
  for (int i = 0; i < kKeys; ++i)
    REQUIRE(cluster.wait(cluster.put(leader, std::to_string(i), std::string(16'000, 'x'))) ==
            Code::kOk);
  kv::Txn lock = removal("lock");
  lock.then_ops[0].kind = kv::Op::Kind::kPut;
  lock.then_ops[0].ttl_ms = 3'000;
  REQUIRE(cluster.wait(cluster.propose(leader, lock)) == Code::kOk);
  set_free(cluster, *cluster.some_follower(), 1);
  cluster.run_for(kSecond);
  int deleted = 0;
  while (deleted < kKeys && cluster[leader].store().data().tables[kv::kTableUser].contains("lock"))
    cluster.wait(cluster.propose(leader, removal(std::to_string(deleted++))));
  CHECK(deleted <= 3);
}

TEST_CASE("the history is kept as soon as a shortage ends") {
  SimCluster cluster(48);
  for (size_t i = 0; i < 3; ++i) {
    cluster[cluster.add_node()].config.options.disk_reserve_bytes = 64 << 10;
  }
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader();
  set_free(cluster, leader, 1);
  set_free(cluster, leader, kReserve);
  for (int i = 0; i < 10; ++i)
    REQUIRE(cluster.wait(cluster.put(leader, "k", std::string(8'000, 'x'))) == Code::kOk);
  cluster.run_for(2 * kSecond);
  CHECK(cluster[leader].store().data().tables[kv::kTableChanges].size() == 10);
}

TEST_CASE("large writes wait while a quarter of the reserve is not applied") {
  SimCluster cluster(46);
  for (size_t i = 0; i < 3; ++i) {
    cluster[cluster.add_node()].config.options.disk_reserve_bytes = 32 << 20;
  }
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader();
  const raft::Index before = cluster[leader].raft().log().last().index;
  cluster[leader].disk_faults.state_stalled_until_us = cluster.world.now_us() + kSecond;
  std::vector<WritePtr> writes;
  for (int i = 0; i < 40; ++i)
    writes.push_back(cluster.put(leader, "k", std::string(500'000, 'x')));
  cluster.run_for(kSecond / 2);
  CHECK(cluster[leader].raft().log().last().index.value - before.value <= 20);
  for (const WritePtr& write : writes) CHECK(cluster.wait(write) == Code::kOk);
}

// The others commit without it, so the leader's backlog says nothing about its own.
TEST_CASE("a follower with a full disk catches up in steps that fit into the reserve") {
  constexpr uint64_t kSmallReserve = 16 << 20;
  SimCluster cluster(47);
  for (size_t i = 0; i < 3; ++i) {
    cluster[cluster.add_node()].config.options.disk_reserve_bytes = kSmallReserve;
  }
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader();
  SimNode& follower = cluster[*cluster.some_follower()];
  follower.disk_faults.stalled_until_us = cluster.world.now_us() + 2 * kSecond;
  follower.disk_faults.state_stalled_until_us = cluster.world.now_us() + 4 * kSecond;
  for (int i = 0; i < 100; ++i)
    REQUIRE(cluster.wait(cluster.put(leader, "k", std::string(500'000, 'x'))) == Code::kOk);
  const raft::Index received = follower.raft().log().last().index;
  const raft::Index last = cluster[leader].raft().log().last().index;
  REQUIRE(received + 20 < last);
  follower.disk_faults.free_bytes = kSmallReserve - 1;
  cluster.run_for(5 * kSecond / 2);
  CHECK(follower.raft().log().last().index == received);
  CHECK(cluster.run_until([&] { return follower.raft().applied_index() >= last; }, 5 * kSecond));
}

TEST_CASE("a keyspace keeps its history unless it has filled the disk") {
  for (const bool is_on_leader : {false, true}) {
    SimCluster cluster(48);
    REQUIRE(cluster.form(3));
    const size_t leader = *cluster.leader();
    const size_t full = is_on_leader ? leader : *cluster.some_follower();
    for (int i = 0; i < 50; ++i)
      REQUIRE(cluster.wait(cluster.put(leader, "k", std::string(500'000, 'x'))) == Code::kOk);
    const auto is_compacted = [&] {
      return cluster[leader].node().applied().compacted_revision > 1;
    };
    cluster[full].node().parts().reserve.set_bystander(true);
    set_free(cluster, full, kReserve - 1);
    CHECK(cluster.wait(cluster.put(leader, "k", "v")) == Code::kNoSpace);
    CHECK(cluster.wait(cluster.propose(leader, removal("k"))) == Code::kOk);
    CHECK_FALSE(cluster.run_until(is_compacted, 20 * kSecond));
    cluster[full].node().parts().reserve.set_bystander(false);
    CHECK(cluster.run_until(is_compacted, 20 * kSecond));
  }
}

// One deletion may leave 64 MiB of history, for which a smaller reserve has no space.
TEST_CASE("a range is deleted in pieces that fit into the reserve while a disk is full") {
  constexpr uint64_t kSmallReserve = 8 << 20;
  SimCluster cluster(44);
  for (size_t i = 0; i < 3; ++i) {
    cluster[cluster.add_node()].config.options.disk_reserve_bytes = kSmallReserve;
  }
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader();
  const auto remove_all = [&](uint64_t limit) {
    kv::Txn txn = removal("");
    txn.then_ops[0].range.kind = kv::Range::Kind::kAll;
    txn.then_ops[0].limit = limit;
    return cluster.propose(leader, txn);
  };
  for (const char* key : {"a", "b", "c"}) {
    REQUIRE(cluster.wait(cluster.put(leader, key, "v")) == Code::kOk);
  }
  set_free(cluster, leader, kSmallReserve - 1);
  for (uint64_t limit : {0, 10'000, 3}) {
    WritePtr refused = remove_all(limit);
    CHECK(cluster.wait(refused) == Code::kInvalid);
    CHECK(refused->outcome->message.find("at most 2 keys (limit)") != std::string::npos);
  }
  CHECK(cluster.wait(remove_all(2)) == Code::kOk);
  CHECK(cluster.wait(remove_all(1)) == Code::kOk);
  set_free(cluster, leader, 2 * kSmallReserve);
  CHECK(cluster.wait(remove_all(0)) == Code::kOk);
}

TEST_CASE("a base needs room for its state, and a full standby can still be promoted") {
  SimCluster cluster(72);
  REQUIRE(cluster.form(3));
  const size_t leader = *cluster.leader();
  const auto take = [&](const kv::MirrorStep& step) {
    return cluster.wait(cluster.propose(*cluster.some_follower(), test::command_of(step)));
  };
  REQUIRE(take(kv::FollowStep{0, {"peer", "peer.example"}, 0, {1}}) == Code::kOk);
  constexpr uint32_t kParts = 72;  // twice that exceeds the half of the reserve that is for writes
  for (uint32_t part = 0; part < kParts; part++) {
    const kv::UploadPart upload{9, part, std::string(kv::kPartBytes, 'x')};
    REQUIRE(cluster.wait(cluster.propose(leader, upload)) == Code::kOk);
  }
  const size_t follower = *cluster.some_follower();
  set_free(cluster, follower, kReserve + 8 * kv::kPartBytes);
  cluster.run_for(1000 * kMs);
  CHECK(take(kv::InstallStep{1, 9, kParts * kv::kPartBytes}) == Code::kNoSpace);
  set_free(cluster, follower, 3 * kReserve);
  cluster.run_for(1000 * kMs);
  CHECK(take(kv::InstallStep{1, 8, kParts * kv::kPartBytes}) == Code::kConflict);  // no upload
  set_free(cluster, leader, kReserve - 1);
  CHECK(take(kv::ApplyStep{1}) == Code::kNoSpace);
  CHECK(take(kv::PromoteStep{1, kv::Promotion::kDetach}) == Code::kOk);
}

}  // namespace
}  // namespace kvstore::sim::space_test
