// Goal: lease reads and bounded-staleness reads are served exactly while they are safe.
// Method: whole nodes on the simulated ports; the leader is cut off, transfers leadership, and
// followers lose contact with it.
#include "sim_testing.hpp"

namespace kvstore::sim::local_reads_test {
namespace {

struct Local {
  Code code = Code::kTimeout;
  Reason reason = Reason::kNone;
  bool ended = false;
};
using LocalPtr = std::shared_ptr<Local>;

LocalPtr ask(SimNode& node, node::Consistency consistency, uint64_t max_staleness_ms = 0,
             uint64_t min_revision = 0, uint64_t timeout_ms = 1'000) {
  auto local = std::make_shared<Local>();
  auto read = std::make_unique<node::Read>();
  read->consistency = consistency;
  read->max_staleness_ms = max_staleness_ms;
  read->min_revision = min_revision;
  read->deadline_ms = node.clock_ms() + timeout_ms;
  read->done = node::Completion<node::ReadOutcome>([local](node::ReadOutcome&& outcome) {
    local->code = outcome.code;
    local->reason = outcome.reason;
    local->ended = true;
  });
  node.read(std::move(read));
  return local;
}

struct Three : SimCluster {
  explicit Three(uint64_t seed, bool leases = true) : SimCluster(seed) {
    for (int i = 0; i < 3; ++i) {
      node::Options& options = (*this)[add_node()].config.options;
      if (leases) options.raft.vote_promise_ms = (options.raft.election_ticks - 2) * 25;
    }
    REQUIRE(form(3));
    REQUIRE(wait(put(0, "k", "v")) == Code::kOk);
    run_for(kSecond);
  }
};

uint64_t lease_reads(SimNode& node) {
  return node.node().counters().lease_reads;
}

TEST_CASE("a leader serves lease reads locally until it is isolated for the lease duration") {
  Three cluster(1);
  SimNode& leader = cluster[*cluster.leader()];
  CHECK(ask(leader, node::Consistency::kLease)->code == Code::kOk);
  CHECK(lease_reads(leader) == 1);
  cluster.isolate(*cluster.leader());
  cluster.run_for(300 * kMs);
  CHECK(ask(leader, node::Consistency::kLease)->code == Code::kOk);
  cluster.run_for(400 * kMs);
  const uint64_t before = lease_reads(leader);
  LocalPtr late = ask(leader, node::Consistency::kLease);
  CHECK_FALSE(late->ended);
  CHECK(lease_reads(leader) == before);
}

TEST_CASE("without leases, and on a follower, a lease read falls back to a linearizable one") {
  Three cluster(2, false);
  SimNode& leader = cluster[*cluster.leader()];
  LocalPtr read = ask(leader, node::Consistency::kLease);
  CHECK_FALSE(read->ended);
  CHECK(cluster.run_until([&] { return read->ended; }));
  CHECK(read->code == Code::kOk);
  CHECK(lease_reads(leader) == 0);
  Three with(3);
  LocalPtr follower = ask(with[*with.some_follower()], node::Consistency::kLease);
  CHECK_FALSE(follower->ended);
  CHECK(with.run_until([&] { return follower->ended; }));
  CHECK(follower->code == Code::kOk);
}

TEST_CASE("a leadership transfer ends the lease") {
  Three cluster(4);
  const size_t old = *cluster.leader();
  const size_t next = *cluster.some_follower();
  REQUIRE(ask(cluster[old], node::Consistency::kLease)->code == Code::kOk);
  ControlCallPtr call =
      cluster.control(old, "cluster.transfer", R"({"node_id":")" + cluster[next].name() + R"("})");
  const uint64_t before = lease_reads(cluster[old]);
  LocalPtr read = ask(cluster[old], node::Consistency::kLease);
  CHECK(lease_reads(cluster[old]) == before);
  CHECK(cluster.wait(call) == Code::kOk);
  CHECK(cluster.run_until([&] { return read->ended; }));
}

TEST_CASE("a follower serves stale reads within the age limit and rejects them beyond it") {
  Three cluster(5, false);
  const size_t follower = *cluster.some_follower();
  SimNode& node = cluster[follower];
  CHECK(ask(node, node::Consistency::kStale, 400)->code == Code::kOk);
  LocalPtr fresh = ask(node, node::Consistency::kStale, 1);
  CHECK(fresh->code == Code::kUnreachable);
  CHECK(fresh->reason == Reason::kTooStale);
  SimNode& leader = cluster[*cluster.leader()];
  CHECK(ask(leader, node::Consistency::kStale, 200)->code == Code::kOk);
  cluster.isolate(follower);
  cluster.run_for(600 * kMs);
  CHECK(ask(node, node::Consistency::kStale, 400)->reason == Reason::kTooStale);
  CHECK(ask(node, node::Consistency::kStale, 60'000)->code == Code::kOk);
  CHECK(ask(node, node::Consistency::kStale)->code == Code::kOk);  // any age
}

TEST_CASE("a newly started node cannot bound its staleness") {
  Three cluster(6, false);
  const size_t follower = *cluster.some_follower();
  cluster.crash(follower);
  cluster.isolate(follower);
  cluster[follower].start();
  CHECK(ask(cluster[follower], node::Consistency::kStale, 60'000)->reason == Reason::kTooStale);
}

TEST_CASE("a failed node gives no freshness guarantee") {
  SimCluster cluster(8);
  node::Options& options = cluster[cluster.add_node()].config.options;
  options.raft.vote_promise_ms = (options.raft.election_ticks - 2) * 25;
  REQUIRE(cluster.form(1));
  REQUIRE(cluster.wait(cluster.put(0, "k", "v")) == Code::kOk);
  cluster.run_for(kSecond);
  CHECK(cluster[0].local_reads().lease_until_ms > 0);
  cluster[0].disk_faults.fail_write = true;
  WritePtr write = cluster.put(0, "k", "w");
  REQUIRE(cluster.run_until([&] { return !cluster[0].running() || cluster[0].node().failed(); }));
  REQUIRE(cluster[0].running());  // the process has not exited yet
  CHECK(cluster[0].local_reads().lease_until_ms == 0);
  CHECK(cluster[0].local_reads().fresh_ms == 0);
}

TEST_CASE("reads that wait for min_revision are limited in number and time") {
  SimCluster cluster(7);
  cluster.add_node();
  cluster[0].config.options.revision_waiters_max = 1;
  REQUIRE(cluster.form(1));
  REQUIRE(cluster.wait(cluster.put(0, "k", "v")) == Code::kOk);
  const uint64_t revision = cluster[0].store_revision();
  LocalPtr waits = ask(cluster[0], node::Consistency::kStale, 0, revision + 1);
  CHECK_FALSE(waits->ended);
  CHECK(ask(cluster[0], node::Consistency::kStale, 0, revision + 1)->code == Code::kBusy);
  REQUIRE(cluster.wait(cluster.put(0, "k", "w")) == Code::kOk);
  CHECK(cluster.run_until([&] { return waits->ended; }));
  CHECK(waits->code == Code::kOk);
  LocalPtr never = ask(cluster[0], node::Consistency::kLinearizable, 0, revision + 50, 500);
  CHECK(cluster.run_until([&] { return never->ended; }));
  CHECK(never->code == Code::kTimeout);
  CHECK(never->reason == Reason::kRevisionNotReached);
}

TEST_CASE("a follower's read is served when the leader's response takes longer than the retry") {
  SimCluster cluster(8);
  REQUIRE(cluster.form(3));
  REQUIRE(cluster.wait(cluster.put(0, "k", "v")) == Code::kOk);
  const uint64_t retry_us = cluster[0].config.options.read_retry_ms * kMs;
  // The request, the leader's round and the response take four times as long.
  cluster.network.faults.delay_min_us = retry_us * 2 / 5;
  cluster.network.faults.delay_max_us = retry_us * 2 / 5 + kMs;
  cluster.run_for(5 * kSecond);
  CHECK(cluster.wait(cluster.get(*cluster.some_follower(), "k")) == Code::kOk);
}

}  // namespace
}  // namespace kvstore::sim::local_reads_test
