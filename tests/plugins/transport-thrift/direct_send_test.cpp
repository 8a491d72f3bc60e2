// Goal: sends on the caller's thread keep the order, survive a full socket and release every
// message. Method: two instances. The receiver blocks or goes away, and the sender's statistics
// show which path a frame took.
#include <optional>
#include <thread>

#include <kvstore/sdk/slice.hpp>

#include <doctest/doctest.h>

#include "fixture.hpp"

namespace kvstore::transport_thrift_test::direct_send_test {

namespace {

constexpr uint32_t kLane = KVS_LANE_LOG;
// A prime number, so that a socket is unlikely to fill up exactly at the end of a frame.
constexpr size_t kSmallBytes = 50'021;
constexpr size_t kLargeBytes = 100'000;

// Returns a message in which a repeated or missing range is visible.
std::string numbered(size_t number, size_t bytes) {
  std::string out = std::to_string(number) + ":";
  while (out.size() < bytes) out.push_back(static_cast<char>((out.size() + number) % 251));
  return out;
}

struct Link {
  explicit Link(uint64_t queue_bytes_max = 1 << 20)
      : from({.id = 1,
              .lane_queue_bytes_max = queue_bytes_max,
              .config = R"({"dead_peer_timeout_ms": 60000})"}) {
    connect();
  }

  // Starts a new receiver.
  void connect() {
    sent.clear();
    to.emplace(NodeOptions{.id = 2});
    from.set_peer(*to);
    REQUIRE(from.connected(2));
  }

  uint64_t direct_frames() const {
    const std::string key = "\"frames_sent_directly\":";
    std::string stats;
    api().stats(from.raw(), sdk::append_to_string, &stats);
    return std::stoull(stats.substr(stats.find(key) + key.size()));
  }

  kvs_status send(size_t bytes) {
    std::string message = numbered(sent.size(), bytes);
    const kvs_status status = from.send(2, kLane, message);
    if (status == KVS_OK) sent.push_back(std::move(message));
    return status;
  }

  // Sends until the socket and the queue are full.
  void fill() {
    to->close_gate(kLane);
    kvs_status status = KVS_OK;
    while (status == KVS_OK && sent.size() < 10'000) status = send(kSmallBytes);
    REQUIRE(status == KVS_E_BUSY);
  }

  void send_until_direct() {
    const uint64_t before = direct_frames();
    REQUIRE(from.wait([&] { return send(10) == KVS_OK && direct_frames() > before; }));
  }

  bool all_released() { return from.outbox().released() == from.outbox().made(); }

  void check_delivery() {
    REQUIRE(to->wait([&] { return to->received_count(1, kLane) >= sent.size(); }));
    CHECK((to->received(1, kLane) == sent));
    CHECK(from.wait([&] { return all_released(); }));
  }

  Node from;
  std::optional<Node> to;
  std::vector<std::string> sent;
};

}  // namespace

TEST_CASE("an idle lane sends small messages directly, except on the CLIENT lane") {
  Link link;
  for (uint64_t i = 1; i <= 10; ++i) {
    REQUIRE(link.send(300) == KVS_OK);
    CHECK(link.direct_frames() == i);
    CHECK(link.all_released());
  }
  REQUIRE(link.send(kLargeBytes) == KVS_OK);
  REQUIRE(link.from.send(2, KVS_LANE_CLIENT, "request") == KVS_OK);
  link.check_delivery();
  CHECK(link.direct_frames() == 10);
}

TEST_CASE("the sender thread finishes a frame that filled the socket") {
  Link link;
  for (int round = 0; round < 3; ++round) {
    link.fill();
    link.to->open_gate(kLane);
    link.send_until_direct();
    link.check_delivery();
  }
  CHECK(link.from.events(KVS_PEER_DISCONNECTED).empty());
}

TEST_CASE("direct and queued sends stay in order") {
  Link link;
  for (int round = 0; round < 50; ++round) {
    REQUIRE(link.send(kLargeBytes) == KVS_OK);
    link.send_until_direct();
  }
  link.check_delivery();
}

TEST_CASE("WRITABLE follows when an idle lane accepts only a part of a small batch") {
  Link link(4096);
  link.sent = {numbered(0, 3000)};
  const kvs_tx_message m[2] = {link.from.outbox().make(link.sent),
                               link.from.outbox().make(link.sent)};
  uint32_t accepted = 0;
  CHECK(api().send(link.from.raw(), 2, kLane, m, 2, &accepted, nullptr) == KVS_E_BUSY);
  REQUIRE(accepted == 1);
  m[1].release(m[1].owner);
  CHECK(link.from.wait([&] { return link.from.events(KVS_PEER_WRITABLE).size() == 1; }));
  link.check_delivery();
}

TEST_CASE("an unfinished frame ends with its session") {
  Link link;
  link.fill();
  Node other({.id = 2});
  link.from.set_peer(other);
  REQUIRE(link.from.wait([&] { return link.from.events(KVS_PEER_CONNECTED).size() == 2; }));
  CHECK(link.all_released());
  const std::vector<std::string> messages = {numbered(0, kLargeBytes), "small"};
  for (const std::string& m : messages) REQUIRE(link.from.send(2, kLane, m) == KVS_OK);
  REQUIRE(other.wait([&] { return other.received_count(1, kLane) >= 2; }));
  CHECK((other.received(1, kLane) == messages));
}

TEST_CASE("a connection that breaks during direct sends does not affect the next session") {
  Link link;
  for (size_t round = 1; round <= 20; ++round) {
    link.send_until_direct();
    std::thread breaker([&] { link.to.reset(); });
    kvs_status status = KVS_OK;
    while (status == KVS_OK || status == KVS_E_BUSY) status = link.send(10);
    breaker.join();
    CHECK(status == KVS_E_UNREACHABLE);
    REQUIRE(
        link.from.wait([&] { return link.from.events(KVS_PEER_DISCONNECTED).size() == round; }));
    CHECK(link.all_released());
    link.connect();
    REQUIRE(link.send(kLargeBytes) == KVS_OK);
    link.check_delivery();
  }
}

}  // namespace kvstore::transport_thrift_test::direct_send_test
