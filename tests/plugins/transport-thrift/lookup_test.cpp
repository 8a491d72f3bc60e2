// Goal: a slow name server blocks neither reachable peers nor other work.
// Method: two instances, and host names whose lookup times the test controls.
#include <chrono>
#include <thread>

#include <doctest/doctest.h>

#include "fixture.hpp"
#include "socket.hpp"
#include "support/fake_names.hpp"

namespace kvstore::transport_thrift_test::lookup_test {

using std::chrono::milliseconds;
using test::FakeNames;

namespace {

std::string port_of(const Node& node) {
  const std::string address = node.address();
  return address.substr(address.rfind(':') + 1);
}

}  // namespace

TEST_CASE("a lookup slower than the connect timeout still reaches the peer") {
  FakeNames names;
  names.set("slow.test", {"127.0.0.1"});
  names.delay(milliseconds(600));
  Node a({.id = 1, .config = R"({"connect_timeout_ms": 100, "handshake_timeout_ms": 400})"});
  Node b({.id = 2});
  a.set_peer(2, "slow.test:" + port_of(b));
  CHECK(a.connected(2));
}

TEST_CASE("a hung lookup blocks neither an address change nor stop") {
  FakeNames names;
  names.set("dead.test", {"127.0.0.1"});
  names.hold();
  Node a({.id = 1}), b({.id = 2});
  a.set_peer(2, "dead.test:" + port_of(b));
  a.set_peer(3, "dead.test:1");
  REQUIRE(a.wait([&] { return names.waiting() == 2; }));
  a.set_peer(b);
  CHECK(a.connected(2));
  a.stop();
  CHECK(names.waiting() == 2);
}

TEST_CASE("another service at the first address of a name is skipped") {
  FakeNames names;
  names.set("two.test", {"127.0.0.2", "127.0.0.1"});
  Node a({.id = 1, .config = R"({"handshake_timeout_ms": 200})"}), b({.id = 2});
  const auto port = static_cast<uint16_t>(std::stoi(port_of(b)));
  // Accepts connections and never responds.
  const transport_thrift::Listener silent = transport_thrift::listen_on({"127.0.0.2", port});
  a.set_peer(2, "two.test:" + port_of(b));
  CHECK(a.connected(2));
  ::close(silent.fd);
}

TEST_CASE("another node at the first address of a name is skipped") {
  FakeNames names;
  names.set("two.test", {"127.0.0.2", "127.0.0.1"});
  Node a({.id = 1}), b({.id = 2});
  Node other({.id = 3, .listen = "127.0.0.2:" + port_of(b)});
  a.set_peer(2, "two.test:" + port_of(b));
  CHECK(a.connected(2));
  CHECK(a.events(KVS_PEER_REJECTED).empty());
}

TEST_CASE("a name that also leads to the node itself reports the refusal of the other node") {
  FakeNames names;
  names.set("all.test", {"127.0.0.1", "127.0.0.2"});
  Node a({.id = 1});
  Node b({.id = 2, .listen = "127.0.0.2:" + port_of(a)});
  a.validator = [](const kvs_handshake&, std::string*) { return KVS_E_END; };
  b.validator = [](const kvs_handshake&, std::string*) { return KVS_E_CONFLICT; };
  a.set_peer(2, "all.test:" + port_of(a));
  REQUIRE(a.wait([&] { return !a.events(KVS_PEER_REJECTED).empty(); }));
  CHECK(a.events(KVS_PEER_REJECTED).front().why == KVS_E_CONFLICT);
}

TEST_CASE("while the name server is dead the last addresses are used") {
  FakeNames names;
  names.set("named.test", {"127.0.0.1"});
  Node a({.id = 1});
  auto b = std::make_unique<Node>(NodeOptions{.id = 2});
  const std::string port = port_of(*b);
  a.set_peer(2, "named.test:" + port);
  REQUIRE(a.connected(2));
  names.hold();
  b.reset();
  REQUIRE(a.wait([&] { return !a.events(KVS_PEER_DISCONNECTED).empty(); }));
  Node again({.id = 2, .listen = "127.0.0.1:" + port});
  CHECK(a.connected(2));
  CHECK(names.waiting() > 0);
}

TEST_CASE("a node that comes back under another id needs no lookup") {
  FakeNames names;
  names.set("named.test", {"127.0.0.1"});
  Node a({.id = 1}), b({.id = 2});
  const kvs_node_id provisional = (uint64_t{1} << 63) | 7;
  a.set_peer(provisional, "named.test:" + port_of(b));
  REQUIRE(a.connected(provisional));
  names.hold();
  REQUIRE(a.remove_peer(provisional) == KVS_OK);
  a.set_peer(2, "named.test:" + port_of(b));
  CHECK(a.connected(2));
}

}  // namespace kvstore::transport_thrift_test::lookup_test
