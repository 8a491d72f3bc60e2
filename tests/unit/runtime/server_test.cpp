// Goal: whole servers form a cluster, replicate, send snapshots, fail over and stop cleanly.
// Method: three of them in this process over the loopback transport; the sanitizers watch the
// threads.
#include <kvstore/abi/log.h>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "server_fixture.hpp"

namespace kvstore::test::server_test {
namespace {

struct Trio {
  TestServer a{"a"};
  TestServer b{"b"};
  TestServer c{"c"};
  std::vector<TestServer*> all{&a, &b, &c};

  void bootstrap() {
    a.options.cluster.bootstrap = true;
    REQUIRE(a.start().ok());
    REQUIRE(a.put("first", "1", 20'000).wait().status == KVS_OK);
  }
  void join(TestServer& node) {
    REQUIRE(node.start().ok());
    nlohmann::json arguments{{"node_id", node.name()},
                             {"address", node.server().raft_address()},
                             {"timeout_ms", 40'000}};
    Answer added = a.control("cluster.add", arguments.dump(), 60'000).wait();
    REQUIRE(added.status == KVS_OK);
    CHECK(nlohmann::json::parse(added.json)["state"] == "voter");
  }
  static nlohmann::json status(TestServer& node) {
    return nlohmann::json::parse(node.control("cluster.status", "{}", 20'000).wait().json);
  }
};

TEST_CASE_FIXTURE(Trio, "three servers replicate, and any of them takes any request") {
  bootstrap();
  join(b);
  join(c);
  std::vector<Pending> writes;
  for (int i = 0; i < 300; ++i) {
    writes.push_back(all[static_cast<size_t>(i) % 3]->put("k" + std::to_string(i), "v", 30'000));
  }
  for (Pending& write : writes) {
    Answer answer = write.wait();
    CHECK(answer.status == KVS_OK);
    CHECK(answer.committed == KVS_COMMITTED_YES);
  }
  for (TestServer* node : all) {
    CHECK(node->get("first") == "1");
    CHECK(node->get("k299") == "v");
  }
  Answer hint = b.put("k", "v", 20'000, KVS_CALL_NO_FORWARD).wait();
  if (hint.status == KVS_E_NOT_LEADER) CHECK(hint.leader_api_address.rfind("fake/api:", 0) == 0);
  CHECK(status(c)["members"].size() == 3);
}

TEST_CASE_FIXTURE(Trio, "the states of all members are compared while writes continue") {
  bootstrap();
  join(b);
  join(c);
  std::vector<Pending> writes;
  for (int i = 0; i < 200; ++i) {
    writes.push_back(a.put("k" + std::to_string(i), "v", 30'000));
    if (i != 100) continue;
    Answer answer = b.control("admin.hash", "{}", 30'000).wait();
    REQUIRE(answer.status == KVS_OK);
    nlohmann::json document = nlohmann::json::parse(answer.json);
    CHECK(document["agree"] == true);
    CHECK(document["complete"] == true);
    REQUIRE(document["members"].size() == 3);
    CHECK(document["members"][0]["hash"] == document["members"][2]["hash"]);
    CHECK(document["members"][0]["pairs"].get<uint64_t>() > 1);
  }
  for (Pending& write : writes) CHECK(write.wait().status == KVS_OK);
  // A member that does not answer is named.
  c.stop();
  REQUIRE(b.put("after", "1", 30'000).wait().status == KVS_OK);
  Answer answer = b.control("admin.hash", "{}", 5'000).wait();
  REQUIRE(answer.status == KVS_OK);
  nlohmann::json document = nlohmann::json::parse(answer.json);
  CHECK(document["agree"] == true);
  CHECK(document["complete"] == false);
  CHECK(document["members"][2].contains("error"));
}

TEST_CASE_FIXTURE(Trio, "an empty joiner of an old cluster installs a snapshot") {
  for (TestServer* node : all) {
    node->options.replica.node.trailing_entries = 5;
    node->options.replica.node.sync_interval_ms = 20;
  }
  bootstrap();
  for (int i = 0; i < 100; ++i) {
    REQUIRE(a.put("k" + std::to_string(i), std::to_string(i), 20'000).wait().status == KVS_OK);
  }
  kvs_upload* upload = nullptr;
  REQUIRE(a.open_upload(3 << 20, &upload) == KVS_OK);
  std::string chunk(1 << 20, 'b');
  for (int i = 0; i < 3; ++i) REQUIRE(a.write_chunk(upload, chunk).wait().status == KVS_OK);
  REQUIRE(a.put_upload("big", upload).wait().status == KVS_OK);
  a.engine()->upload_close(upload);
  REQUIRE(eventually([&] { return status(a)["first_index"].get<uint64_t>() > 50; }));
  join(b);
  CHECK(status(b)["first_index"].get<uint64_t>() > 50);
  CHECK(b.get("k99") == "99");
  CHECK(b.get("big") == chunk + chunk + chunk);
}

TEST_CASE_FIXTURE(Trio, "a stopping leader transfers leadership and the others keep serving") {
  bootstrap();
  join(b);
  join(c);
  REQUIRE(a.control("cluster.transfer", R"({"node_id":"a"})", 20'000).wait().status == KVS_OK);
  std::vector<Pending> writes;
  for (int i = 0; i < 50; ++i) writes.push_back(b.put("k" + std::to_string(i), "v", 30'000));
  a.stop();
  for (Pending& write : writes) {
    Answer answer = write.wait();
    bool known = answer.status == KVS_OK || answer.status == KVS_E_INDETERMINATE;
    CHECK(known);
  }
  CHECK(b.put("after", "1", 30'000).wait().status == KVS_OK);
  CHECK(c.get("after") == "1");
}

TEST_CASE_FIXTURE(Trio, "a server that cannot start says why and leaves nothing behind") {
  a.options.bind_address = "0.0.0.0:0";
  CHECK(a.start().code() == Code::kInvalid);
  a.options.bind_address = "a:0";
  a.options.cluster.bootstrap = true;
  REQUIRE(a.start().ok());
  // Its directory is taken, and no second cluster is created beside it.
  b.options.replica.data_dir = a.options.replica.data_dir;
  CHECK(b.start().code() == Code::kBusy);
  b.stop();
  b.options.replica.data_dir += "-b";
  b.options.cluster.bootstrap = true;
  b.options.cluster.peers = {a.server().raft_address()};
  REQUIRE(b.start().ok());
  CHECK(eventually([&] {
    return b.control("health", "{}").wait().json.find("rejects this node: 'b' is not admitted") !=
           std::string::npos;
  }));
  CHECK(status(b)["cluster_id"] == "");
  b.stop();
  a.stop();
  // The memory stores are lost on stop. The node detects this and refuses to restart.
  CHECK_FALSE(a.start().ok());
  a.options.name = "other";
  CHECK(a.start().code() == Code::kInvalid);
}

}  // namespace
TEST_CASE_FIXTURE(Trio, "the error for a wildcard advertise address names that address") {
  a.options.advertise_address = "0.0.0.0:7";
  CHECK(a.start().message().find("advertise address 0.0.0.0:7") != std::string::npos);
}

TEST_CASE_FIXTURE(Trio, "the advice for a lost store is to rebuild the node") {
  kvs_log_api lost = *static_cast<const kvs_log_api*>(a.options.replica.log.table);
  lost.open = [](auto...) noexcept -> kvs_status { return KVS_E_NOT_FOUND; };
  a.options.replica.log.table = &lost;
  const std::string message = a.start().message();
  CHECK(message.find("rebuild the node") != std::string::npos);
  CHECK(message.find("restore") == std::string::npos);
}

}  // namespace kvstore::test::server_test
