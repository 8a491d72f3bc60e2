// Goal: an error that says nothing about the data neither marks a node as damaged nor loses a
// write. Method: one real node for each engine, whose system calls fail with ENOMEM or EDQUOT.
#include <cerrno>
#include <filesystem>

#include <doctest/doctest.h>

#include "faults/damage.hpp"
#include "faults/fault_cluster.hpp"

namespace kvstore::test::errno_test {
namespace {

const std::string kValue = pattern(20'000, 1);

// Fails the first read of a start and a listing, then the second, and so on, until there is no
// more.
void fail_each_read(const std::string& engine) {
  FaultCluster faults("enomem", {.engines = {engine}, .network = false});
  Node& node = faults.node(0);
  faults.cluster().put("key", kValue);
  node.kill();
  // Each start adds to SQLite's journal, so without a copy the reads would hardly ever end.
  const std::filesystem::path copy = node.data_dir().string() + ".copy";
  copy_tree(node.data_dir(), copy);
  for (int64_t nth = 1;; ++nth) {
    CAPTURE(nth);
    copy_tree(copy, node.data_dir());
    faults.io(0).fail_read(ENOMEM, nth);
    node.start();
    faults.cluster().wait_until("the value or an exit", [&] {
      if (!node.is_running()) return true;
      const HttpAnswer answer = node.http("GET", "/api/v1/kv/key?raw=true");
      REQUIRE(answer.status != 404);
      return answer.status == 200 || faults.io(0).seen().reads_until_failure <= 0;
    });
    REQUIRE_FALSE(std::filesystem::exists(node.data_dir() / "DAMAGED"));
    REQUIRE_FALSE(contains(node.log(), "rebuild"));
    if (faults.io(0).seen().reads_until_failure > 0) break;
    node.kill();
    faults.io(0).clear();
    node.start();
    faults.cluster().wait_for_leader();
    REQUIRE(faults.cluster().get(node, "key") == kValue);
    node.kill();
  }
  faults.io(0).clear();
  CHECK(faults.cluster().get(node, "key") == kValue);
}

TEST_CASE("a-read-without-memory-is-not-damage-default") {
  fail_each_read("default");
}
TEST_CASE("a-read-without-memory-is-not-damage-leveldb") {
  fail_each_read("leveldb");
}
TEST_CASE("a-read-without-memory-is-not-damage-sqlite") {
  fail_each_read("sqlite");
}

TEST_CASE("writes-wait-while-the-quota-is-exhausted") {
  for (const std::string engine : {"default", "leveldb", "sqlite"}) {
    for (const std::string store : {"log", "state"}) {
      CAPTURE(engine);
      CAPTURE(store);
      FaultCluster faults("edquot", {.engines = {engine}, .network = false});
      Node& node = faults.node(0);
      faults.io(0).aim_at(node.data_dir() / store);
      faults.io(0).fail_writes(EDQUOT, 20);
      faults.cluster().put("key", kValue);
      CHECK(node.http("POST", "/api/v1/admin/snapshot").status == 200);
      CHECK(faults.io(0).seen().failed_writes == 20);
      CHECK(faults.cluster().get(node, "key") == kValue);
    }
  }
}

}  // namespace
}  // namespace kvstore::test::errno_test
