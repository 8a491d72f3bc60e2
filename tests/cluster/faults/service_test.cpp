// Goal: the guarantees hold during a fault. A leader that cannot write steps down, a full disk
// returns an error, and a deposed leader serves no stale reads.
// Method: inject the fault into the leader of three real nodes under load. Heal it only after
// checking the guarantee.
#include <filesystem>
#include <functional>
#include <thread>

#include <doctest/doctest.h>

#include "faults/fault_cluster.hpp"
#include "faults/machine.hpp"

namespace kvstore::test::service_test {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr uint64_t kReserve = uint64_t{16} << 20;

// Waits for a leader other than `old`.
size_t wait_for_other_leader(FaultCluster& faults, size_t old) {
  size_t found = old;
  faults.cluster().wait_until("another leader", [&] {
    for (size_t i = 0; i < faults.size(); ++i) {
      if (i == old || !faults.node(i).is_running()) continue;
      const auto status = faults.node(i).client(milliseconds(500)).status();
      if (status && status->leader == faults.node(i).name()) found = i;
    }
    return found != old;
  });
  return found;
}

void put_through(FaultCluster& faults, size_t node, const std::string& key,
                 const std::string& value) {
  auto client = faults.node(node).client(seconds(15));
  const bool done =
      poll_until(kWaitTimeout, [&] { return static_cast<bool>(client.put(key, value)); });
  CHECK_MESSAGE(done, "no put through " << faults.node(node).name());
}

void stall_leader(FaultCluster& faults, const std::function<void(size_t)>& stall,
                  const std::function<void(size_t)>& mend) {
  faults.cluster().put("k", "before");
  const size_t old = faults.index_of(faults.cluster().leader());
  stall(old);
  // Trigger the stall with a write. Its outcome is unknown.
  (void)faults.node(old).client(milliseconds(200)).put("stuck", "?");
  const size_t next = wait_for_other_leader(faults, old);
  put_through(faults, next, "k", "during");
  // The old leader knows that it was deposed. It serves reads through the new leader or not at all.
  const auto status = faults.node(old).client(seconds(2)).status();
  if (status) CHECK(status->leader != faults.node(old).name());
  const auto read = faults.node(old).client(seconds(2)).get("k");
  if (read) CHECK(read->item.value == "during");
  mend(old);
  faults.settle();
  CHECK(faults.cluster().get(faults.node(old), "k") == "during");
}

TEST_CASE("a-leader-with-a-stalled-disk-steps-down") {
  FaultCluster faults("stalled-leader",
                      {.engines = {"default", "sqlite", "leveldb"}, .network = false});
  stall_leader(
      faults, [&](size_t i) { faults.io(i).stall(true); },
      [&](size_t i) {
        CHECK(faults.io(i).waiting() > 0);
        faults.io(i).stall(false);
      });
}

void stop_with_stalled(FaultCluster& faults, const std::filesystem::path& files,
                       const std::function<void(Node&)>& check_end) {
  Node& node = faults.node(0);
  faults.cluster().put("k", "before");
  faults.allow_end(0);
  faults.io(0).aim_at(files);
  faults.io(0).stall(true);
  (void)node.client(milliseconds(200)).put("stuck", "?");
  check_end(node);
  faults.settle();
  CHECK(faults.cluster().get(node, "k") == "before");
}

// A node with a stalled disk still exits when asked to stop, and logs the reason if it can.
TEST_CASE("shutdown-on-a-stalled-disk-exits-with-a-reason") {
  FaultCluster faults("stalled-stop", {.engines = {"default"}, .network = false});
  SUBCASE("the data disk stalls") {
    stop_with_stalled(faults, faults.node(0).data_dir() / "", [](Node& node) {
      CHECK(node.stop() == 1);
      // The log and the state are on this disk, and either thread may be the first to stall.
      const std::string said = "stopping took too long, exiting; still waiting for the ";
      CHECK((contains(node.log(), said + "log thread") ||
             contains(node.log(), said + "apply thread")));
    });
  }
  SUBCASE("the data disk and the log output stall") {
    stop_with_stalled(faults, faults.node(0).data_dir().parent_path(),
                      [](Node& node) { CHECK(node.stop() == 1); });
  }
}

// A busy machine may need this long for one step of a large delete.
TEST_CASE("shutdown-outwaits-a-slow-disk") {
  FaultCluster faults("slow-stop", {.engines = {"default"}, .network = false});
  stop_with_stalled(faults, faults.node(0).data_dir() / "", [&](Node& node) {
    const std::jthread disk([&] {
      std::this_thread::sleep_for(seconds(6));
      faults.io(0).stall(false);
    });
    CHECK(node.stop() == 0);
  });
}

// The state store stalls but the log does not, so a write commits without being applied.
TEST_CASE("a-write-on-a-stalled-state-ends-at-its-deadline") {
  for (const char* engine : {"default", "sqlite"}) {
    CAPTURE(engine);
    FaultCluster faults(std::string("stalled-state-") + engine,
                        {.engines = {engine}, .network = false});
    Node& node = faults.node(0);
    faults.cluster().put("k", "before");
    faults.io(0).aim_at(node.data_dir() / "state");
    faults.io(0).stall(true);
    // An engine may buffer writes in memory, but only up to a limit.
    HttpAnswer late;
    std::string value;
    const std::string path = "/api/v1/kv/k?timeout=" + std::to_string(kSanitizerOverhead) + "s";
    for (int i = 0; i < 256 && (i == 0 || late.status == 200); ++i) {
      value = std::to_string(i) + std::string(256 << 10, 'v');
      late = node.http("PUT", path, value);
    }
    CHECK(late.status == 504);
    CHECK(contains(late.body, R"("committed":"unknown")"));
    CHECK(faults.io(0).waiting() > 0);
    faults.cluster().wait_until("the node to say that it is not ready", [&] {
      const HttpAnswer ready = node.http("GET", "/readyz");
      return ready.status == 503 && contains(ready.body, "the state store is slow");
    });
    faults.io(0).stall(false);
    faults.cluster().wait_until("the node to be ready",
                                [&] { return node.http("GET", "/readyz").status == 200; });
    CHECK((faults.cluster().get(node, "k") == value));
  }
}

TEST_CASE("a-leader-with-a-frozen-file-system-steps-down") {
  KVS_NEEDS(no_loop_disk());
  FaultCluster faults("frozen-leader", {.engines = {"default", "leveldb", "sqlite"},
                                        .network = false,
                                        .disk_bytes = uint64_t{128} << 20});
  stall_leader(
      faults, [&](size_t i) { faults.disk(i).freeze(); }, [&](size_t i) { faults.disk(i).thaw(); });
}

void fill_one(bool leader) {
  FaultCluster faults("full-disk", {.engines = {"default", "sqlite", "leveldb"},
                                    .network = false,
                                    .disk_bytes = uint64_t{128} << 20,
                                    .disk_reserve_bytes = kReserve});
  Cluster& cluster = faults.cluster();
  for (int i = 0; i < 20; ++i) cluster.put("k/" + std::to_string(i), "v");
  const size_t of_leader = faults.index_of(cluster.leader());
  const size_t full = leader ? of_leader : (of_leader + 1) % 3;
  faults.disk(full).fill(kReserve / 2);
  cluster.wait_until("the refusal", [&] {
    const auto answer = faults.node(of_leader).http("PUT", "/api/v1/kv/new", "value");
    return answer.status == 507 && contains(answer.body, R"("committed":"no")");
  });
  // Through every node: writes are refused, reads and deletes continue, no node has exited.
  for (size_t i = 0; i < 3; ++i) {
    CAPTURE(faults.node(i).name());
    CHECK(faults.node(i).http("PUT", "/api/v1/kv/new", "value").status == 507);
    CHECK(faults.node(i).http("GET", "/api/v1/kv/k/10").status == 200);
    CHECK(faults.node(i).http("DELETE", "/api/v1/kv/k/" + std::to_string(i)).status == 200);
    CHECK(faults.node(i).is_running());
  }
  CHECK(cluster.read_all(faults.node(0), "k/").size() == 17);
  // Space comes back, and writes resume on their own.
  faults.disk(full).free_space();
  cluster.wait_until("writes to resume", [&] {
    return faults.node(full).http("PUT", "/api/v1/kv/new", "value").status == 200;
  });
  for (size_t i = 0; i < 3; ++i) CHECK(cluster.get(faults.node(i), "new") == "value");
}

TEST_CASE("a-full-disk-of-the-leader-is-507") {
  KVS_NEEDS(no_loop_disk());
  fill_one(true);
}
TEST_CASE("a-full-disk-of-a-follower-is-507") {
  KVS_NEEDS(no_loop_disk());
  fill_one(false);
}

// A failed sync is never retried on the same handle. The node exits, the others keep serving, and
// it has all data after a restart.
void sync_error(const std::string& engine) {
  FaultCluster faults("sync-error", {.engines = {engine, engine, engine}, .network = false});
  faults.cluster().put("k", "before");
  const size_t old = faults.index_of(faults.cluster().leader());
  faults.allow_end(old);
  faults.io(old).fail_syncs(EIO, 1);
  // A write that is acknowledged in the meantime must survive.
  const auto written = faults.node(old).client(seconds(5)).put("k", "with the error");
  CHECK(faults.node(old).wait_exit() > 0);
  CHECK(faults.io(old).seen().failed_syncs == 1);
  CHECK(contains(faults.node(old).log(), "stopped: io: "));
  const size_t next = wait_for_other_leader(faults, old);
  const auto read = faults.node(next).client(seconds(15)).get("k");
  REQUIRE_MESSAGE(read, read.error().message);
  if (written) CHECK(read->item.value == "with the error");
  put_through(faults, next, "k", "after");
  faults.settle();
  CHECK(faults.cluster().get(faults.node(old), "k") == "after");
}

TEST_CASE("a-failed-sync-stops-the-node-leveldb") {
  sync_error("default");
}
TEST_CASE("a-failed-sync-stops-the-node-sqlite") {
  sync_error("sqlite");
}

// Readers pinned to the paused leader send requests just as it resumes.
TEST_CASE("a-resumed-leader-serves-no-stale-reads") {
  FaultCluster faults("woken-leader",
                      {.engines = {"default", "default", "default"}, .network = false});
  for (int round = 0; round < 3; ++round) {
    const std::string old_value = "old" + std::to_string(round);
    const std::string new_value = "new" + std::to_string(round);
    faults.cluster().put("k", old_value);
    const size_t old = faults.index_of(faults.cluster().leader());
    std::atomic<bool> written = false, stopping = false;
    std::atomic<int> fresh = 0, stale = 0;
    std::vector<std::thread> readers;
    for (int r = 0; r < 4; ++r) {
      readers.emplace_back([&] {
        auto client = faults.node(old).client(seconds(20));
        while (!stopping) {
          const bool after = written;  // before the read begins
          const auto read = client.get("k");
          if (!read || !after) continue;
          ++(read->item.value == new_value ? fresh : stale);
        }
      });
    }
    faults.node(old).pause();
    const size_t next = wait_for_other_leader(faults, old);
    put_through(faults, next, "k", new_value);
    written = true;
    // These reads are sent during the pause and wait in the leader's socket buffers.
    std::this_thread::sleep_for(milliseconds(50));
    std::vector<std::thread> waiting;
    for (int r = 0; r < 8; ++r) {
      waiting.emplace_back([&] {
        const auto read = faults.node(old).client(seconds(20)).get("k");
        if (read) ++(read->item.value == new_value ? fresh : stale);
      });
    }
    std::this_thread::sleep_for(milliseconds(100));
    faults.node(old).resume();
    for (auto& thread : waiting) thread.join();
    poll_until(kWaitTimeout, [&] { return fresh >= 12; });
    stopping = true;
    for (auto& thread : readers) thread.join();
    CHECK(stale == 0);
    CHECK(fresh >= 12);
  }
}

}  // namespace
}  // namespace kvstore::test::service_test
