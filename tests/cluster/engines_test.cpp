// Goal: LevelDB, SQLite and the LMDB example form one cluster, lose no acknowledged write and reach
// the same state.
// Method: writers run while each node in turn is killed with SIGKILL.  It stays down until it needs
// a snapshot, which the next node sends.  Then all pairs are read and the state hashes compared.
#include <doctest/doctest.h>

#include "support/cluster.hpp"

namespace kvstore::test::engines_test {
namespace {

// The host escapes each zero byte, so the stored keys are about twice as long.
const std::string kLongPrefix = "long/" + std::string(1500, '\0');

uint64_t counter(const Node& node, const std::string& name) {
  const std::string metrics = node.http("GET", "/metrics").body;
  const size_t at = metrics.find("\n" + name + " ");
  return at == std::string::npos ? 0 : std::stoull(metrics.substr(at + name.size() + 2));
}

void make_leader(Cluster& cluster, Node& node) {
  cluster.wait_until(node.name() + " to lead", [&] {
    (void)cluster.client().transfer_leader(node.name());
    return &cluster.leader() == &node;
  });
}

// Kills `victim` while it leads, and lets it catch up with a snapshot from `sender`.  Returns false
// if an election made the third node send it.
bool kill_and_catch_up(Cluster& cluster, Node& victim, Node& sender) {
  CAPTURE(victim.name());
  make_leader(cluster, victim);
  victim.kill();
  make_leader(cluster, sender);
  const auto before = sender.client().status();
  REQUIRE(before);
  cluster.wait_until("the log to be compacted beyond what the killed node has", [&] {
    const auto status = sender.client().status();
    return status && status->first_index > before->last_index + 100;
  });
  victim.start();
  cluster.wait_caught_up({&victim});
  cluster.wait_until("an installed snapshot",
                     [&] { return counter(victim, "kvstore_snapshots_installed_total") > 0; });
  return poll_until(std::chrono::seconds(5),
                    [&] { return counter(sender, "kvstore_snapshots_sent_total") > 0; });
}

TEST_CASE("three-engines-survive-kill-of-each-node") {
  Cluster cluster("three-engines");
  for (const char* engine : {"leveldb", "sqlite", "default"}) {
    Node& node = cluster.make_node(engine);
    node.set("checked=true");
    node.set("raft.trailing_entries=20");
    node.set("state_sync.interval_ms=100");
  }
  Node& lmdb = cluster[2];
  lmdb.set("storage.plugin=" KVS_STORAGE_LMDB);
  cluster.boot();
  REQUIRE(contains(lmdb.http("GET", "/api/v1/cluster/status").body, "storage-lmdb"));

  Load short_keys(cluster, "short/", 2), long_keys(cluster, kLongPrefix, 1);
  uint64_t kills = 0;
  for (size_t i = 0; i < 3; ++i) {
    do {
      REQUIRE(++kills < 10);
    } while (!kill_and_catch_up(cluster, cluster[i], cluster[(i + 1) % 3]));
  }
  short_keys.stop();
  long_keys.stop();
  REQUIRE(long_keys.acknowledged_count() > 0);

  lmdb.kill();  // what it installed and applied must be on its disk
  ++kills;
  lmdb.start();
  for (size_t i = 0; i < 3; ++i) {
    CAPTURE(cluster[i].name());
    cluster.wait_caught_up({&cluster[i]});
    short_keys.verify(cluster.read_all(cluster[i], "short/"));
    long_keys.verify(cluster.read_all(cluster[i], "long/"));
  }
  const std::string hashes = cluster.leader().http("GET", "/api/v1/admin/hash").body;
  MESSAGE(kills << " kills, " << short_keys.acknowledged_count() << " short and "
                << long_keys.acknowledged_count() << " long keys acknowledged: " << hashes);
  CHECK(contains(hashes, R"("agree":true,"complete":true)"));
}

}  // namespace
}  // namespace kvstore::test::engines_test
