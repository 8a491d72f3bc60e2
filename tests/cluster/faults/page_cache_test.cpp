// Goal: data that a killed process left in the page cache is not treated as durable.
// Method: kill -9, start again, and cut the power before anything else could have synced the files.
#include <functional>
#include <random>

#include <doctest/doctest.h>
#include <signal.h>

#include "faults/fault_cluster.hpp"
#include "faults/machine.hpp"

namespace kvstore::test::page_cache_test {
namespace {

using std::chrono::seconds;

constexpr uint64_t kDiskBytes = uint64_t{128} << 20;

// Starts the node and waits until it accepts requests.
void start(FaultCluster& faults, size_t i) {
  faults.node(i).start();
  faults.cluster().wait_healthy(faults.node(i));
}

// The follower `writer` dies between the write and the sync of an entry, finds the entry when it
// starts again, and acknowledges it.  Then it loses its power.  The leader is gone, so only this
// follower can know the entry.
void entry_found_at_start(const std::string& engine) {
  KVS_NEEDS(no_loop_disk());
  FaultCluster faults("found-entry-" + engine, {.engines = {engine, engine, engine},
                                                .network = false,
                                                .disk_bytes = kDiskBytes,
                                                .settings = {"raft.election_timeout_ms=4000"}});
  Cluster& cluster = faults.cluster();
  cluster.put("k", "before");
  const size_t leader = faults.index_of(cluster.leader());
  const size_t writer = (leader + 1) % 3, other = (leader + 2) % 3;
  cluster.wait_caught_up({&faults.node(writer), &faults.node(other)});

  faults.node(other).kill();
  faults.io(writer).aim_at(faults.node(writer).data_dir() / "log");
  faults.io(writer).kill_at_sync(1);
  std::string refusal;
  std::thread client([&] {
    const auto put = faults.node(leader).client(seconds(30)).put("k", "after");
    if (!put) refusal = put.error().message;
  });
  CHECK(faults.node(writer).wait_exit() == -SIGKILL);
  faults.io(writer).clear();
  faults.node(writer).start();
  client.join();
  CHECK(refusal == "");

  faults.cut_power({writer});
  faults.node(leader).kill();
  faults.restore_power({writer});
  faults.node(other).start();
  start(faults, writer);
  CHECK(cluster.get(faults.node(writer), "k") == "after");
  faults.settle();
  for (size_t i = 0; i < 3; ++i) CHECK(cluster.get(faults.node(i), "k") == "after");
}

TEST_CASE("an-entry-found-at-start-is-synced-before-it-counts-leveldb") {
  entry_found_at_start("default");
}
TEST_CASE("an-entry-found-at-start-is-synced-before-it-counts-sqlite") {
  entry_found_at_start("sqlite");
}

// The state found at startup is unsynced. The log must be kept until it is synced.
void state_found_at_start(const std::string& engine) {
  KVS_NEEDS(no_loop_disk());
  FaultCluster faults("found-state-" + engine,
                      {.engines = {engine},
                       .network = false,
                       .disk_bytes = kDiskBytes,
                       .settings = {"raft.trailing_entries=0", "state_sync.interval_ms=10000"}});
  Cluster& cluster = faults.cluster();
  for (int i = 0; i < 200; ++i) cluster.put("k/" + std::to_string(i), "v");
  faults.node(0).kill();
  start(faults, 0);
  cluster.put("k/last", "v");
  faults.cut_power({0});
  faults.restore_power({0});
  start(faults, 0);
  CHECK(cluster.read_all(faults.node(0), "k/").size() == 201);
}

TEST_CASE("recovered-state-is-synced-before-log-compaction-leveldb") {
  state_found_at_start("default");
}
TEST_CASE("recovered-state-is-synced-before-log-compaction-sqlite") {
  state_found_at_start("sqlite");
}

// Repeatedly cuts the power of all nodes during writeback.  Their states are not synced, so they
// lack pages in the middle.
void torn_writes(const std::string& engine) {
  KVS_NEEDS(no_loop_disk());
  FaultCluster faults("torn-" + engine, {.engines = {engine, engine, engine},
                                         .network = false,
                                         .disk_bytes = kDiskBytes,
                                         .settings = {"state_sync.interval_ms=10000"}});
  Cluster& cluster = faults.cluster();
  std::mt19937_64 random(1);
  const std::vector<size_t> all = {0, 1, 2};
  size_t keys = 0;
  for (int round = 0; round < 4; ++round) {
    for (int i = 0; i < 50; ++i)
      cluster.put("k/" + std::to_string(keys++), std::string(20'000, 'v'));
    faults.cut_power(all, &random);
    faults.restore_power(all);
    for (const size_t i : all) faults.node(i).start();
    for (const size_t i : all) cluster.wait_healthy(faults.node(i));
    CHECK(cluster.read_all(faults.node(0), "k/").size() == keys);
  }
}

TEST_CASE("all-nodes-start-after-a-power-cut-between-writes-leveldb") {
  torn_writes("default");
}
TEST_CASE("all-nodes-start-after-a-power-cut-between-writes-sqlite") {
  torn_writes("sqlite");
}

}  // namespace
}  // namespace kvstore::test::page_cache_test
