// Goal: any request that one node accepts can be passed between all nodes, even if their settings
// differ.
// Method: server processes; transactions and responses of several MiB through each node; a node
// that missed them; then small writes, which would wait behind a message that cannot be delivered.
#include <algorithm>

#include <doctest/doctest.h>

#include "support/cluster.hpp"

namespace kvstore::test::limits_test {
namespace {

constexpr size_t kValueBytes = 900'000;

constexpr size_t kBodyBytesMax = 2 << 20;  // the HTTP plugin's limit

// Puts three large values, in the largest body that is accepted.
std::string large_txn(const std::string& prefix) {
  std::string body = R"({"then": [)";
  for (int i = 0; i < 3; ++i) {
    const std::string head = (i == 0 ? "" : ",") + std::string(R"({"op": "put", "key": ")") +
                             prefix + std::to_string(i) + R"(", "text": ")";
    const size_t left = kBodyBytesMax - body.size() - head.size() - 4;
    body += head + std::string(std::min(left, kValueBytes), 'v') + "\"}";
  }
  return body + "]}";
}

std::string get(const std::string& key) {
  return R"({"op": "get", "key": ")" + key + "\"},";
}

TEST_CASE("large-messages") {
  for (const char* engine : {"default", "sqlite"}) {
    CAPTURE(engine);
    Cluster cluster("large-messages");
    for (int i = 0; i < 3; ++i) {
      Node& node = cluster.make_node(engine);
      node.set("limits.txn_bytes_max=4194304");
      // One node keeps the default, as during a rolling configuration change.
      if (i > 0) node.set("raft.append_message_bytes_max=8388608");
    }
    cluster.boot();
    for (const char* key : {"a", "b", "c"}) cluster.put(key, std::string(kValueBytes, 'x'));
    for (size_t i = 0; i < 3; ++i) {
      std::map<std::string, std::string> headers = kJson;
      headers["Idempotency-Key"] = std::string(127, 'k') + std::to_string(i);
      const std::string body = large_txn("n" + std::to_string(i) + "/");
      REQUIRE(body.size() == kBodyBytesMax);
      const HttpAnswer written = cluster[i].http("POST", "/api/v1/txn", body, headers);
      CAPTURE(written.body.substr(0, 300));
      CHECK(written.status == 200);
      CHECK(cluster[i].http("PUT", "/api/v1/kv/small", "x").status == 200);
      // 2.7 MB come back from the leader.
      const HttpAnswer read = cluster[i].http("POST", "/api/v1/txn",
                                              R"({"then": [)" + get("a") + get("b") + get("c") +
                                                  R"({"op": "put", "key": "one", "text": "1"}]})",
                                              kJson);
      CHECK(read.status == 200);
      CHECK(read.body.size() > 3 * kValueBytes);
    }
    // Each node in turn catches up through appends of the maximum size.
    for (size_t i = 0; i < 3; ++i) {
      cluster[i].kill();
      cluster.wait_for_leader();
      for (int k = 0; k < 6; ++k)
        cluster.put("missed" + std::to_string(k), std::string(kValueBytes, 'm'));
      cluster[i].start();
      cluster.wait_caught_up({&cluster[i]});
    }
  }
}

}  // namespace
}  // namespace kvstore::test::limits_test
