// Goal: a full disk rejects writes but stops neither a node nor the cluster. Deletes and restarts
// still work.
// Method: three real nodes on small file systems, filled through the API or from outside.
#include <atomic>
#include <thread>
#include <vector>

#include <Poco/Net/StreamSocket.h>
#include <doctest/doctest.h>

#include "faults/fault_cluster.hpp"
#include "faults/machine.hpp"

namespace kvstore::test::space_test {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr size_t kValueBytes = 60'000;

// A node that has stopped exits only seconds later, so also check that it responds.
void check_all_run(FaultCluster& faults) {
  for (size_t i = 0; i < faults.size(); ++i) {
    CAPTURE(faults.node(i).name());
    CHECK(faults.node(i).is_running());
    CHECK(faults.node(i).http("GET", "/api/v1/cluster/status").status == 200);
  }
}

// Puts through every node until each is refused with 507.
void fill_with_values(FaultCluster& faults) {
  std::vector<std::thread> writers;
  for (size_t i = 0; i < faults.size(); ++i) {
    writers.emplace_back([&faults, i] {
      const std::string prefix = "/api/v1/kv/" + std::to_string(i) + "/";
      for (uint32_t n = 0, refused = 0; refused < 20; ++n) {
        const int status =
            faults.node(i).http("PUT", prefix + std::to_string(n), pattern(kValueBytes, n)).status;
        if (status != 507) continue;
        ++refused;
        std::this_thread::sleep_for(milliseconds(100));
      }
    });
  }
  for (std::thread& writer : writers) writer.join();
}

// Uses the default reserve, because a single delete may create 64 MiB of history.
void delete_everything(const std::string& engine) {
  FaultCluster faults("full-and-deleted", {.engines = {engine, engine, engine},
                                           .network = false,
                                           .disk_bytes = uint64_t{1} << 30,
                                           .disk_reserve_bytes = uint64_t{256} << 20});
  fill_with_values(faults);
  check_all_run(faults);
  // The whole job takes minutes on a busy machine, so the timeout applies to each part of it.
  for (HttpAnswer answer; answer.status != 200 || !contains(answer.body, R"("deleted":0)");) {
    faults.cluster().wait_until("keys to be deleted", [&] {
      answer = faults.node(0).http("DELETE", "/api/v1/kv?all=true");
      return contains(answer.body, R"("deleted":)");
    });
  }
  check_all_run(faults);
  faults.cluster().wait_until("writes to resume", [&] {
    return faults.node(1).http("PUT", "/api/v1/kv/after", "value").status == 200;
  });
  for (size_t i = 0; i < faults.size(); ++i) CHECK(faults.node(i).stop() == 0);
  faults.settle();
  CHECK(faults.cluster().get(faults.node(2), "after") == "value");
}

TEST_CASE("deletes-work-on-full-disks-leveldb") {
  KVS_NEEDS(no_loop_disk());
  delete_everything("default");
}
TEST_CASE("deletes-work-on-full-disks-sqlite") {
  KVS_NEEDS(no_loop_disk());
  delete_everything("sqlite");
}

// Another process fills the disks completely: writes wait, no node exits, and killed nodes start.
void fill_to_the_end(const std::string& engine) {
  FaultCluster faults("full-to-the-end", {.engines = {engine, engine, engine},
                                          .network = false,
                                          .disk_bytes = uint64_t{192} << 20,
                                          .disk_reserve_bytes = uint64_t{32} << 20});
  constexpr int kKeys = 60;
  for (int i = 0; i < kKeys; ++i) {
    faults.cluster().put("k/" + std::to_string(i), pattern(500'000, static_cast<uint32_t>(i)));
  }
  // Deletes may write into the reserve. Also fill any space that the nodes release.
  for (int i = 0; i < kKeys; ++i) {
    for (size_t n = 0; n < faults.size(); ++n) faults.disk(n).fill();
    (void)faults.node(0).http("DELETE", "/api/v1/kv/k/" + std::to_string(i) + "?timeout=200ms");
  }
  check_all_run(faults);
  for (size_t i = 0; i < faults.size(); ++i) {
    faults.disk(i).fill();  // take any space released in the meantime
    faults.node(i).kill();
  }
  for (size_t i = 0; i < faults.size(); ++i) faults.node(i).start();
  for (size_t i = 0; i < faults.size(); ++i) faults.disk(i).free_space();
  faults.cluster().wait_until("writes to resume", [&] {
    return faults.node(1).http("PUT", "/api/v1/kv/after", "value").status == 200;
  });
  // A quorum accepts writes while the third node may still be starting.
  for (size_t i = 0; i < faults.size(); ++i) faults.cluster().wait_healthy(faults.node(i));
  faults.settle();
  CHECK(faults.cluster().get(faults.node(2), "after") == "value");
}

TEST_CASE("nodes-survive-completely-full-disks-leveldb") {
  KVS_NEEDS(no_loop_disk());
  fill_to_the_end("default");
}
TEST_CASE("nodes-survive-completely-full-disks-sqlite") {
  KVS_NEEDS(no_loop_disk());
  fill_to_the_end("sqlite");
}

// A client that stops reading a large value holds a view, which keeps SQLite from emptying its
// write-ahead file.  The node revokes the view when space runs low.
TEST_CASE("a-stalled-reader-does-not-block-writes") {
  KVS_NEEDS(no_loop_disk());
  constexpr uint64_t kDiskBytes = uint64_t{384} << 20;
  FaultCluster faults("still-reader", {.engines = {"sqlite"},
                                       .network = false,
                                       .disk_bytes = kDiskBytes,
                                       .disk_reserve_bytes = uint64_t{64} << 20});
  Node& node = faults.node(0);
  REQUIRE(node.client(kTransferTimeout).put("big", pattern(size_t{32} << 20, 1)));
  Poco::Net::StreamSocket reader(Poco::Net::SocketAddress("127.0.0.1", node.http_port()));
  const std::string request = "GET /api/v1/kv/big?raw=true HTTP/1.1\r\nHost: localhost\r\n\r\n";
  reader.sendBytes(request.data(), static_cast<int>(request.size()));
  char first = 0;
  REQUIRE(reader.receiveBytes(&first, 1) == 1);
  // Always the same key: only the write-ahead file can fill the disk.
  const std::string value = pattern(kValueBytes * 10, 2);
  for (uint64_t written = 0; written < 2 * kDiskBytes; written += value.size()) {
    faults.cluster().wait_until(
        "a write", [&] { return node.http("PUT", "/api/v1/kv/k", value).status == 200; });
  }
  CHECK(node.is_running());
}

}  // namespace
}  // namespace kvstore::test::space_test
