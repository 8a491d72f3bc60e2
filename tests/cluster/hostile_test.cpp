// Goal: many idle, slow or misbehaving clients on either port neither block other clients nor use
// unbounded memory.
// Method: thousands of connections from this process; requests, health and the server's memory are
// examined while they are open.
#include <fstream>

#include <arpa/inet.h>
#include <doctest/doctest.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "support/cluster.hpp"

namespace kvstore::test::hostile_test {
namespace {

// Allowed memory growth: stacks that its threads have touched, and its allocator's slack.
constexpr size_t kGrowthMax = size_t{96 * kSanitizerOverhead} << 20;

class Crowd {
 public:
  Crowd(const Node& node, uint16_t port, size_t n) {
    rlimit limit{};
    ::getrlimit(RLIMIT_NOFILE, &limit);
    limit.rlim_cur = limit.rlim_max;
    ::setrlimit(RLIMIT_NOFILE, &limit);
    CAPTURE(node.name());
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    for (size_t i = 0; i < n; ++i) {
      const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
      if (fd < 0) break;  // descriptor limit; the test reports the count
      fds_.push_back(fd);
      ::connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address);
    }
    MESSAGE(fds_.size() << " connections to " << node.name());
  }
  ~Crowd() {
    for (const int fd : fds_) ::close(fd);
  }
  Crowd(const Crowd&) = delete;
  Crowd& operator=(const Crowd&) = delete;

  // Sends to the open connections whose index modulo `of` equals `part`.
  void send(const std::string& bytes, size_t part = 0, size_t of = 1) {
    for (size_t i = 0; i < fds_.size(); ++i) {
      if (i % of != part) continue;
      static_cast<void>(!::send(fds_[i], bytes.data(), bytes.size(), MSG_NOSIGNAL | MSG_DONTWAIT));
    }
  }

 private:
  std::vector<int> fds_;
};

size_t resident_bytes(const Node& node) {
  std::ifstream statm("/proc/" + std::to_string(node.pid()) + "/statm");
  size_t total = 0, resident = 0;
  statm >> total >> resident;
  return resident * static_cast<size_t>(::sysconf(_SC_PAGESIZE));
}

void check_serves(Cluster& cluster, Node& node) {
  CHECK(node.http("GET", "/health").status == 200);
  CHECK(node.http("GET", "/api/v1/metrics").status == 200);
  cluster.put("k", "v");
  CHECK(cluster.get(node, "k") == "v");
}

// Opens more idle connections and watches than the server's descriptor limit allows.
void fill_descriptors(const std::string& engine) {
  Cluster cluster("descriptors-" + engine);
  Node& node = cluster.make_node(engine);
  // Many table files.
  if (engine == "default") node.set("state.options.write_buffer_bytes=65536");
  const char* given = std::getenv("KVS_SERVER");
  const std::string server = given != nullptr ? given : KVS_SERVER_DEFAULT;
  const std::string limited = (cluster.dir() / "limited-server").string();
  std::ofstream(limited) << "#!/bin/sh\nulimit -n 1024\nexec '" + server + "' \"$@\"\n";
  std::filesystem::permissions(limited, std::filesystem::perms::owner_all);
  ::setenv("KVS_SERVER", limited.c_str(), 1);
  cluster.boot();
  given != nullptr ? ::setenv("KVS_SERVER", server.c_str(), 1) : ::unsetenv("KVS_SERVER");
  CHECK(contains(node.log(), "the open file limit is 1024, too low"));
  CHECK(contains(node.log(), "max_connections of api-http: "));
  {
    Crowd watches(node, node.http_port(), 1100);
    watches.send("GET /api/v1/watch HTTP/1.1\r\nHost: localhost\r\n\r\n");
    Crowd idle(node, node.http_port(), 1100);
    idle.send("GET");
    for (int i = 0; i < 40; ++i) cluster.put("k" + std::to_string(i), pattern(100'000, 1));
    check_serves(cluster, node);
  }
  CHECK(node.stop() == 0);
  CHECK_FALSE(contains(node.log(), "Too many open files"));
}

TEST_CASE("idle-connections-leave-descriptors-for-storage-leveldb") {
  fill_descriptors("default");
}
TEST_CASE("idle-connections-leave-descriptors-for-storage-sqlite") {
  fill_descriptors("sqlite");
}

TEST_CASE("two-thousand-hostile-http-connections") {
  Cluster cluster("hostile-http");
  cluster.boot(1);
  Node& node = cluster[0];
  check_serves(cluster, node);
  const size_t before = resident_bytes(node);
  const std::string get = "GET /livez HTTP/1.1\r\nHost: localhost\r\n";
  {
    Crowd crowd(node, node.http_port(), 2000);
    crowd.send(get + "X: ", 0, 4);  // slow headers
    crowd.send("PUT /api/v1/kv/s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 500000\r\n\r\n", 1,
               4);
    crowd.send(get + "\r\n\x16\x03\x01 garbage \r\n\r\n", 2, 4);  // pipelined
    for (int round = 0; round < 10; ++round) {                    // the last quarter stays silent
      crowd.send("x", 0, 4);
      crowd.send("x", 1, 4);
      check_serves(cluster, node);
    }
    const size_t during = resident_bytes(node);
    MESSAGE("memory grew from " << (before >> 20) << " to " << (during >> 20) << " MiB");
    CHECK(during < before + kGrowthMax);
  }
  check_serves(cluster, node);
  CHECK(resident_bytes(node) < before + kGrowthMax);
  CHECK(node.is_running());
  CHECK(node.stop() == 0);
}

TEST_CASE("unread-responses") {
  Cluster cluster("deaf-clients");
  cluster.boot(1);
  Node& node = cluster[0];
  const std::string value = pattern(size_t{32} << 20, 1);
  REQUIRE(node.client(kTransferTimeout).put("big", value));
  const size_t before = resident_bytes(node);
  Crowd crowd(node, node.http_port(), 200);
  crowd.send("GET /api/v1/kv/big?raw=true HTTP/1.1\r\nHost: localhost\r\n\r\n");
  for (int round = 0; round < 10; ++round) check_serves(cluster, node);
  // The clients request 6.4 GB. Each download holds one 1 MiB chunk while it reads the next.
  const size_t during = resident_bytes(node);
  MESSAGE("memory grew from " << (before >> 20) << " to " << (during >> 20) << " MiB");
  CHECK(during < before + (size_t{200 * 3 + 64} << 20) * kSanitizerOverhead);
}

TEST_CASE("unknown-peers-on-the-raft-port") {
  Cluster cluster("unknown-peers");
  cluster.boot(3);
  Node& leader = cluster.leader();
  const auto port = static_cast<uint16_t>(
      std::stoi(leader.raft_address().substr(leader.raft_address().rfind(':') + 1)));
  const size_t before = resident_bytes(leader);
  {
    Crowd crowd(leader, port, 1000);
    crowd.send("GET / HTTP/1.1\r\n\r\n", 0, 3);
    crowd.send(std::string("\x7f\xff\xff\xff two gigabytes", 18), 1, 3);
    for (int round = 0; round < 10; ++round) check_serves(cluster, leader);
    // A restarted peer can still connect.
    Node& other = &cluster[0] == &leader ? cluster[1] : cluster[0];
    other.kill();
    other.start();
    cluster.wait_healthy(other);
    Crowd more(leader, port, 1000);
    check_serves(cluster, other);
  }
  CHECK(resident_bytes(leader) < before + kGrowthMax);
}

}  // namespace
}  // namespace kvstore::test::hostile_test
