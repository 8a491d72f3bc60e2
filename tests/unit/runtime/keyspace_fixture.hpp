// Servers in this process that support keyspaces, with LevelDB's files on disk.
#pragma once

#include <deque>
#include <filesystem>
#include <set>
#include <string>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "server_fixture.hpp"

namespace kvstore::test {

// The simulator's equivalent is tests/support/sim/sim_keyspaces.hpp.
class KeyspaceCluster {
 public:
  static constexpr uint64_t kPatientMs = 40'000;

  // The nodes are called a, b, c, ...
  TestServer& add_stopped() {
    TestServer& node = nodes_.emplace_back(std::string(1, static_cast<char>('a' + nodes_.size())));
    node.options.cluster.bootstrap = nodes_.size() == 1;
    node.options.replica.tick_ms = node::runtime::ProcessOptions().replica.tick_ms;
    node.options.replica.auth.hash_cost = 1;
    return node;
  }
  void start(TestServer& node, const nlohmann::json& arguments = nlohmann::json::object()) {
    REQUIRE(node.start().ok());
    node.options.bind_address = node.server().raft_address();
    if (&node == &at(0)) {
      REQUIRE(node.put("first", "1", kPatientMs).wait().status == KVS_OK);
      return;
    }
    nlohmann::json all{{"node_id", node.name()},
                       {"address", node.server().raft_address()},
                       {"timeout_ms", kPatientMs / 2}};
    all.update(arguments);
    verb("cluster.add", all);
  }
  void grow_to(size_t count) {
    while (nodes_.size() < count) start(add_stopped());
  }
  TestServer& at(size_t i) { return nodes_[i]; }
  // Returns the node, whose calls now go to this keyspace.
  TestServer& in(const std::string& keyspace, size_t i = 0) {
    at(i).keyspace = keyspace;
    return at(i);
  }

  Answer attempt(const std::string& name, const nlohmann::json& arguments,
                 const std::string& keyspace = "") {
    return in(keyspace).control(name, arguments.dump(), kPatientMs).wait();
  }
  // Runs a verb on the first node, and requires success.
  nlohmann::json verb(const std::string& name,
                      const nlohmann::json& arguments = nlohmann::json::object(),
                      const std::string& keyspace = "") {
    const Answer answer = attempt(name, arguments, keyspace);
    REQUIRE_MESSAGE(answer.status == KVS_OK, name, ": ", answer.message);
    return nlohmann::json::parse(answer.json);
  }
  void put(const std::string& keyspace, size_t i, const std::string& key,
           const std::string& value) {
    const Answer answer = in(keyspace, i).put(key, value, kPatientMs).wait();
    REQUIRE_MESSAGE(answer.status == KVS_OK, answer.message);
  }
  bool reaches(const std::string& keyspace, const std::string& status) {
    return eventually([&] {
      const Answer answer = attempt("keyspace.get", {{"name", keyspace}});
      return answer.status == KVS_OK && nlohmann::json::parse(answer.json)["status"] == status;
    });
  }

  std::filesystem::path replicas_of(size_t i) {
    return at(i).options.replica.data_dir + "/replicas";
  }
  std::set<std::string> folders_of(size_t i) {
    std::set<std::string> names;
    std::error_code ignored;
    for (const auto& entry : std::filesystem::directory_iterator(replicas_of(i), ignored))
      names.insert(entry.path().filename());
    return names;
  }

 private:
  std::deque<TestServer> nodes_;
};

}  // namespace kvstore::test
