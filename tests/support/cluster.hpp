// Real kvstore-server processes for tests: on free ports of the loopback interface, each with its
// own data directory and log file, killed with the test.
//
//   test::Cluster cluster("my-case");
//   cluster.boot(3);                                  // three voters, the way the README says
//   cluster.put("k", "v");
//   cluster.leader().kill();
//   cluster.wait_for_leader();
//
// Every node except node2 and node4 checks all calls to and from its plugins ("checked").
//
// Concurrency: Cluster and Node belong to the test's main thread (a process started by another
// thread would die with that thread); Load has threads of its own.  Everything that waits has a
// generous limit and fails the test with the ends of the nodes' logs.  A failed test keeps its logs
// and data and prints their location.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include <kvstore/client/client.hpp>

#include <sys/types.h>

#include "support/sanitizer.hpp"

namespace kvstore::test {

using Flags = std::vector<std::string>;

// Polls until `done` returns true. Returns false after `limit`.
bool poll_until(std::chrono::milliseconds limit, const std::function<bool()>& done);

inline constexpr std::chrono::milliseconds kWaitTimeout{60'000};
// The client timeout for a request that transfers many megabytes.
inline constexpr std::chrono::seconds kTransferTimeout{60 * kSanitizerOverhead};

// Whether an assertion of the running case has failed so far.
bool test_failed();

// Returns an unused port of 127.0.0.1 outside the ephemeral range.
uint16_t free_port();

inline bool contains(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

// Returns offset-dependent bytes, so that a lost or swapped block is detected.
std::string pattern(size_t bytes, uint32_t seed);

// The headers of a request whose body is JSON.
inline const std::map<std::string, std::string> kJson = {{"Content-Type", "application/json"}};

struct HttpAnswer {
  int status = 0;
  std::string body;
  std::map<std::string, std::string> headers;  // names in lower case
};

class Node {
 public:
  Node(std::string name, std::filesystem::path dir, std::string engine);
  ~Node();
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  const std::string& name() const { return name_; }
  std::string url() const { return "http://" + host_ + ":" + std::to_string(http_port_); }
  // The address advertised to other nodes.
  std::string raft_address() const {
    return advertised_.empty() ? host_ + ":" + std::to_string(raft_port_) : advertised_;
  }
  uint16_t http_port() const { return http_port_; }
  uint16_t raft_port() const { return raft_port_; }
  std::filesystem::path data_dir() const { return data_dir_; }
  std::filesystem::path log_file() const { return dir_ / (name_ + ".log"); }
  std::string log() const;
  pid_t pid() const { return pid_; }

  // These setters take effect at the next start. They set the address and network namespace (a file
  // descriptor that must outlive the node), the advertised address, the data directory and
  // additional environment variables.
  void set_place(std::string host, int network);
  void set_advertised(std::string address);
  void set_data_dir(std::filesystem::path dir);
  void set_environment(const std::string& name, const std::string& value) {
    environment_[name] = value;
  }
  // The engine for log and state: "leveldb", "sqlite", or "default": log-file and LevelDB.
  const std::string& engine() const { return engine_; }
  void set_engine(std::string engine) { engine_ = std::move(engine); }
  // Sets flags for all later starts, in addition to those for the node's name, addresses and
  // directory.
  void set_flags(Flags flags) { flags_ = std::move(flags); }
  // "--set KEY=VALUE" at every start.
  void set(const std::string& key_value);
  // Overrides a name, address or directory flag, such as "--http-port".
  void replace(const std::string& flag, const std::string& value) { places_[flag] = value; }

  // Starts the process and returns at once.
  void start();
  bool is_running();
  // The exit code of the previous process, or -SIGNAL.
  int last_exit() const { return exit_code_; }
  // Sends SIGTERM and returns the exit code, or -SIGNAL. After 20 s, kills the process and fails
  // the test.
  int stop();
  // Sends SIGKILL and waits for the process to exit.
  void kill();
  void pause();
  void resume();
  // Waits for the process to exit. Returns the exit code, or -SIGNAL.
  int wait_exit();
  void wipe();

  // A client that talks to this node only.
  client::Client client(std::chrono::milliseconds timeout = std::chrono::seconds(5)) const;
  // Reads a value without the cost of JSON and base64. Fails the test on an error.
  std::string read_raw(const std::string& key) const;
  // One plain request, as curl would send it; status 0 when there is no response.
  HttpAnswer http(const std::string& method, const std::string& target,
                  const std::string& body = "",
                  const std::map<std::string, std::string>& headers = {}) const;

 private:
  int reap(bool block);
  Flags arguments() const;

  const std::string name_;
  const std::filesystem::path dir_;
  std::filesystem::path data_dir_;
  std::string engine_;
  const uint16_t http_port_, raft_port_;
  std::string host_ = "127.0.0.1", advertised_;
  int network_ = -1;  // -1: the test's namespace
  std::map<std::string, std::string> places_, environment_;
  Flags flags_, settings_;
  std::atomic<pid_t> pid_ = 0;  // 0: no process
  int exit_code_ = 0;
};

class Cluster {
 public:
  explicit Cluster(const std::string& case_name, const std::filesystem::path& parent_dir =
                                                     std::filesystem::temp_directory_path());
  ~Cluster();
  Cluster(const Cluster&) = delete;
  Cluster& operator=(const Cluster&) = delete;

  // Makes a node that is not started; named "node1", "node2", ... unless `name` is given.
  Node& make_node(const std::string& engine = "default", const std::string& name = "");
  Node& operator[](size_t i) { return *nodes_.at(i); }
  size_t size() const { return nodes_.size(); }
  std::vector<std::string> urls() const;
  std::vector<Node*> running();

  // Starts the existing nodes, or creates `count` nodes first, and makes them all voters.
  void boot(size_t count, const std::string& engine = "default");
  void boot();
  // The flags of a first start: node 0 bootstraps, the others name their predecessors as peers.
  void set_boot_flags();
  // Repeats POST /cluster/nodes through any node until `node` is a voter.
  void admit(Node& node);

  void wait_until(const std::string& what, const std::function<bool()>& done,
                  std::chrono::milliseconds limit = kWaitTimeout);
  // Waits for a node that reports being the leader and returns it.
  Node& leader();
  void wait_for_leader() { (void)leader(); }
  // Waits until each node has applied what the leader has committed, and is a healthy member.
  void wait_caught_up(const std::vector<Node*>& nodes);
  void wait_healthy(Node& node);
  // "voter", "learner", "pending", or "" when there is no such member.
  std::string role_of(const std::string& name);

  // A client of all nodes, started or not.
  client::Client client(std::chrono::milliseconds timeout = std::chrono::seconds(15)) const;
  // Puts through any node, retrying while the outcome is unknown. Fails the test on an error.
  void put(const std::string& key, const std::string& value);
  std::string get(Node& node, const std::string& key);
  // All pairs with a prefix, read through one node.
  std::map<std::string, std::string> read_all(Node& node, const std::string& prefix);

  std::filesystem::path dir() const { return dir_; }
  // Returns the tail of every log, for failure messages.
  std::string logs() const;

 private:
  std::filesystem::path dir_;
  std::vector<std::unique_ptr<Node>> nodes_;
};

// Writers that put new keys through all nodes and record the acknowledged writes.
class Load {
 public:
  Load(const Cluster& cluster, std::string prefix, size_t writers, size_t value_bytes = 100);
  ~Load();

  void stop();
  uint64_t acknowledged_count() const { return count_; }
  // Checks that `found` has every acknowledged pair and none that was never sent. Call after
  // stop().
  void verify(const std::map<std::string, std::string>& found) const;

 private:
  void write(size_t writer);

  const std::string prefix_;
  const size_t value_bytes_;
  std::vector<std::string> servers_;
  std::atomic<bool> stopping_ = false;
  std::atomic<uint64_t> count_ = 0;
  mutable std::mutex mutex_;
  std::map<std::string, std::string> acknowledged_, unknown_;
  std::vector<std::thread> threads_;
};

}  // namespace kvstore::test
