// Goal: slow uploads and downloads do not block other clients.
// Method: stall more transfers than the node has upload slots or SQLite has readers, then read and
// write.
#include <arpa/inet.h>
#include <doctest/doctest.h>
#include <sys/socket.h>
#include <unistd.h>

#include "support/cluster.hpp"

namespace kvstore::test::slow_client_test {
namespace {

constexpr size_t kMiB = 1 << 20;
// limits.uploads_max and readers_max of storage-sqlite are 64.
constexpr size_t kCrowd = 70;

// A client that has sent `request` and does nothing more.
class SlowClient {
 public:
  SlowClient(const Node& node, const std::string& request)
      : fd_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    const int buffer = 4096;  // a small receive buffer
    ::setsockopt(fd_, SOL_SOCKET, SO_RCVBUF, &buffer, sizeof buffer);
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(node.http_port());
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    REQUIRE(::connect(fd_, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0);
    for (size_t sent = 0; sent < request.size();) {
      const ssize_t n = ::send(fd_, request.data() + sent, request.size() - sent, MSG_NOSIGNAL);
      REQUIRE(n > 0);
      sent += static_cast<size_t>(n);
    }
  }
  ~SlowClient() { ::close(fd_); }
  SlowClient(const SlowClient&) = delete;
  SlowClient& operator=(const SlowClient&) = delete;

 private:
  const int fd_;
};
using SlowClients = std::vector<std::unique_ptr<SlowClient>>;

uint64_t gauge(const Node& node, const std::string& name) {
  const std::string text = "\n" + node.http("GET", "/api/v1/metrics").body;
  const size_t at = text.find("\n" + name + " ");
  return at == std::string::npos ? 0 : std::stoull(text.substr(at + name.size() + 2));
}

void check_slow_clients(const std::string& engine) {
  Cluster cluster("slow-clients-" + engine);
  Node& node = cluster.make_node(engine);
  // No timeout may end a stalled transfer, however slow the machine is.
  for (const std::string phase : {"request", "header", "body", "send"}) {
    node.set("apis.0.options." + phase + "_timeout_ms=600000");
  }
  node.set("limits.request_timeout_ms=600000");  // for each part of an upload
  cluster.boot();
  const std::string large = pattern(8 * kMiB, 1);
  cluster.put("large", large);
  cluster.put("small", "1");

  SlowClients readers;
  for (size_t i = 0; i < kCrowd; ++i) {
    readers.push_back(std::make_unique<SlowClient>(
        node, "GET /api/v1/kv/large?raw=true HTTP/1.1\r\nHost: localhost\r\n\r\n"));
  }
  cluster.wait_until("the readers",
                     [&] { return gauge(node, "kvstore_engine_readers_open") >= kCrowd; });
  for (int i = 0; i < 20; ++i) CHECK(node.http("GET", "/api/v1/kv/small").status == 200);
  // The slow clients still see the old state. New reads see the new state.
  cluster.put("small", "2");
  CHECK(cluster.get(node, "small") == "2");

  SlowClients writers;
  for (size_t i = 0; i < kCrowd; ++i) {
    writers.push_back(std::make_unique<SlowClient>(
        node, "PUT /api/v1/kv/slow" + std::to_string(i) +
                  " HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/octet-stream\r\n"
                  "Content-Length: 8000000\r\n\r\n" +
                  std::string(kMiB + 1000, 's')));
  }
  cluster.wait_until("the uploads",
                     [&] { return gauge(node, "kvstore_engine_uploads_open") == 64; });
  const std::string value = pattern(3 * kMiB, 2);
  auto client = node.client(kTransferTimeout);
  CHECK(client.put("quick", value));
  CHECK((node.read_raw("quick") == value));
}

}  // namespace

TEST_CASE("slow-clients-do-not-block-others-leveldb") {
  check_slow_clients("default");
}

TEST_CASE("slow-clients-do-not-block-others-sqlite") {
  check_slow_clients("sqlite");
}

}  // namespace kvstore::test::slow_client_test
