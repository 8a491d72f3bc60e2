// Goal: only the hosts decide which connections are accepted, and they learn the reason for a
// rejection.
// Method: hosts on either side first reject a peer and later accept it.
#include <doctest/doctest.h>

#include "node.hpp"

namespace kvstore::conformance::handshake_test {

TEST_CASE("both hosts see the other side's handshake and how the connection was opened") {
  Pair pair;
  auto check = [](const Node& node, kvs_node_id self, kvs_node_id other) {
    bool incoming = false;
    bool dialed = false;
    for (const SeenHandshake& g : node.seen_handshakes()) {
      CHECK(g.remote == handshake_of(other));
      CHECK(!g.remote_address.empty());
      CHECK(g.dialed == (g.incoming ? 0 : other));
      if (!g.incoming) CHECK(g.peer_before == other);
      (g.incoming ? incoming : dialed) = true;
    }
    CHECK(incoming);
    CHECK(dialed);
    CHECK(self != other);
  };
  check(pair.a, 1, 2);
  check(pair.b, 2, 1);
}

TEST_CASE(
    "the accepting host refuses: nothing is delivered, the dialling host learns status and "
    "message") {
  Node b({.id = 2}, false);
  std::atomic<bool> welcome{false};
  b.validator = [&](const kvs_handshake& h, std::string* why) -> kvs_status {
    if (h.incoming == 0 || welcome.load()) return KVS_OK;
    *why = "node 1 belongs to another cluster";
    return KVS_E_INCOMPATIBLE;
  };
  b.start();
  Node a({.id = 1});
  a.set_peer(b);
  CHECK(a.wait([&] { return !a.events(KVS_PEER_REJECTED).empty(); }));
  Event e = a.events(KVS_PEER_REJECTED).front();
  CHECK(e.peer == 2);
  CHECK(e.why == KVS_E_INCOMPATIBLE);
  CHECK(e.message == "node 1 belongs to another cluster");
  CHECK(a.send(2, KVS_LANE_CONTROL, "x") == KVS_E_UNREACHABLE);
  CHECK(a.events(KVS_PEER_CONNECTED).empty());

  // A repeated rejection produces one event or a few, not one per attempt.
  size_t attempts = b.seen_handshakes().size();
  CHECK(b.wait([&] { return b.seen_handshakes().size() >= attempts + 3; }));
  CHECK(a.events(KVS_PEER_REJECTED).size() < b.seen_handshakes().size());

  // Once admitted, the peer connects automatically.
  welcome.store(true);
  CHECK(a.connected(2));
  CHECK(a.send(2, KVS_LANE_CONTROL, "now") == KVS_OK);
  CHECK(b.wait([&] { return b.received_count(1, KVS_LANE_CONTROL) == 1; }));
}

TEST_CASE("the dialling host refuses: it gets the event itself, and nothing is sent") {
  Node b({.id = 2});
  Node a({.id = 1}, false);
  a.validator = [](const kvs_handshake& h, std::string* why) -> kvs_status {
    *why = "wire version 9 is too new";
    return h.incoming != 0 ? KVS_OK : KVS_E_INCOMPATIBLE;
  };
  a.start();
  a.set_peer(b);
  CHECK(a.wait([&] { return !a.events(KVS_PEER_REJECTED_HERE).empty(); }));
  CHECK(a.events(KVS_PEER_REJECTED_HERE).front().message == "wire version 9 is too new");
  CHECK(a.send(2, KVS_LANE_LOG, "x") == KVS_E_UNREACHABLE);
  CHECK(b.received_count(1, KVS_LANE_LOG) == 0);
}

TEST_CASE("a different node at the address is rejected and named") {
  Node c({.id = 3});
  Node a({.id = 1});
  a.set_peer(2, c.address());
  CHECK(a.wait([&] { return !a.events(KVS_PEER_REJECTED_HERE).empty(); }));
  CHECK(a.events(KVS_PEER_REJECTED_HERE).front().message == "another node answered: id=3");
}

TEST_CASE("a different refusal is a new event") {
  Node b({.id = 2}, false);
  std::atomic<int> reason{1};
  b.validator = [&](const kvs_handshake&, std::string* why) -> kvs_status {
    *why = "reason " + std::to_string(reason.load());
    return KVS_E_CONFLICT;
  };
  b.start();
  Node a({.id = 1});
  a.set_peer(b);
  CHECK(a.wait([&] { return !a.events(KVS_PEER_REJECTED).empty(); }));
  reason.store(2);
  CHECK(a.wait([&] { return a.events(KVS_PEER_REJECTED).back().message == "reason 2"; }));
}

TEST_CASE("set_handshake applies to later connections") {
  Node b({.id = 2}), a({.id = 1});
  a.set_handshake("id=41");
  a.set_peer(b);
  CHECK(a.connected(2));
  CHECK(a.send(2, KVS_LANE_LOG, "x") == KVS_OK);
  CHECK(b.wait([&] { return b.received_count(41, KVS_LANE_LOG) == 1; }));
}

TEST_CASE("handshakes are opaque bytes of up to 4 KiB") {
  Node b({.id = 2}), a({.id = 1});
  std::string handshake = handshake_of(1) + std::string(1, '\0') + std::string(4000, '\xff');
  handshake.resize(4096, 'z');
  a.set_handshake(handshake);
  a.set_peer(b);
  CHECK(a.connected(2));
  CHECK(b.seen_handshakes().front().remote == handshake);
  kvs_slice too_large{reinterpret_cast<const uint8_t*>(handshake.data()), 4097};
  handshake.push_back('!');
  too_large.data = reinterpret_cast<const uint8_t*>(handshake.data());
  CHECK(api().set_handshake(a.raw(), &too_large) == KVS_E_INVALID);
}

TEST_CASE("a provisional peer learns who answers, and is replaced by the real one") {
  const kvs_node_id provisional = (1ull << 63) | 5;
  Node b({.id = 2}), a({.id = 1});
  a.set_peer(provisional, b.address());
  CHECK(a.wait([&] { return !a.seen_handshakes().empty(); }));
  CHECK(a.seen_handshakes().front().dialed == provisional);
  CHECK(a.seen_handshakes().front().remote == handshake_of(2));
  CHECK(a.remove_peer(provisional) == KVS_OK);
  a.set_peer(b);
  CHECK(a.connected(2));
  CHECK(a.send(2, KVS_LANE_CONTROL, "x") == KVS_OK);
  CHECK(b.wait([&] { return b.received_count(1, KVS_LANE_CONTROL) == 1; }));
}

}  // namespace kvstore::conformance::handshake_test
