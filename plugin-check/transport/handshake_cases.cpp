// Goal: only the hosts decide which connections are accepted, and they learn the reason for a
// rejection.
// Method: hosts on either side first reject a peer and later accept it.
#include <kvstore/sdk/slice.hpp>

#include "transport/cases.hpp"
#include "transport/node.hpp"

namespace kvstore::check::transport {
namespace {

// A node 2 that rejects handshakes with a numbered reason, until `reason` is set to 0.
struct Rejecting {
  explicit Rejecting(Context& c) : node(c, {.id = 2}, false) {
    node.validator = [this](const kvs_handshake&, std::string* why) -> kvs_status {
      const int number = reason;
      *why = "reason " + std::to_string(number);
      return number == 0 ? KVS_OK : KVS_E_INCOMPATIBLE;
    };
    node.start();
  }
  std::atomic<int> reason{1};
  Node node;
};

void expect_handshakes(const Node& node, kvs_node_id other) {
  bool incoming = false, outgoing = false;
  for (const SeenHandshake& seen : node.seen_handshakes()) {
    const Step step(seen.incoming ? "on an incoming connection" : "on an outgoing connection");
    expect_equal("kvs_handshake.remote", seen.remote, handshake_of(other));
    KIT_REQUIRE(!seen.remote_address.empty(), "kvs_handshake.remote_address is empty");
    expect_equal("kvs_handshake.dialed", seen.dialed, seen.incoming ? 0 : other);
    if (!seen.incoming) expect_equal("*peer in on_handshake()", seen.peer_before, other);
    (seen.incoming ? incoming : outgoing) = true;
  }
  KIT_REQUIRE(incoming, "on_handshake() was not called for the incoming connection");
  KIT_REQUIRE(outgoing, "on_handshake() was not called for the outgoing connection");
}

void both_hosts_check(Context& c) {
  Pair pair(c);
  expect_handshakes(pair.a, 2);
  expect_handshakes(pair.b, 1);
}

void principal_is_empty(Context& c) {
  Pair pair(c);
  for (const SeenHandshake& seen : pair.a.seen_handshakes()) {
    KIT_REQUIRE(seen.covers_principal, "kvs_handshake.struct_size does not cover `principal`");
    // The test host does not offer kvs_tls.
    expect_equal("kvs_handshake.principal without TLS", seen.principal, "");
  }
}

void rejected_there(Context& c) {
  Rejecting b(c);
  Node a(c, {.id = 1});
  a.set_peer(b.node);
  const Event event = a.await_events(KVS_PEER_REJECTED).front();
  expect_equal("the peer of the REJECTED event", event.peer, 2);
  expect_equal("`why` of the REJECTED event", status_name(event.why), "INCOMPATIBLE");
  expect_equal("the message of the REJECTED event", event.message, "reason 1");
  expect_status("send() to a peer that rejected the handshake", a.send(2, KVS_LANE_CONTROL, "x"),
                KVS_E_UNREACHABLE);
  KIT_REQUIRE(a.events(KVS_PEER_CONNECTED).empty(), "a rejected peer was reported as CONNECTED");
}

void rejected_here(Context& c) {
  Node b(c, {.id = 2}), a(c, {.id = 1}, false);
  a.validator = [](const kvs_handshake&, std::string* why) -> kvs_status {
    *why = "wire version 9 is too new";
    return KVS_E_INCOMPATIBLE;
  };
  a.start();
  a.set_peer(b);
  expect_equal("the message of the REJECTED_HERE event",
               a.await_events(KVS_PEER_REJECTED_HERE).front().message, "wire version 9 is too new");
  expect_status("send() to a rejected peer", a.send(2, KVS_LANE_LOG, "x"), KVS_E_UNREACHABLE);
  KIT_REQUIRE(b.received_count(1, KVS_LANE_LOG) == 0, "a message reached a rejected peer");
}

void rejected_is_retried(Context& c) {
  Rejecting b(c);
  Node a(c, {.id = 1});
  a.set_peer(b.node);
  a.await_events(KVS_PEER_REJECTED);
  b.reason = 0;
  const Step step("after the peer's host stopped rejecting the handshake");
  a.await_connected(2);
  a.deliver(b.node, KVS_LANE_CONTROL, "x");
}

void repeated_rejection(Context& c) {
  Rejecting b(c);
  Node a(c, {.id = 1});
  a.set_peer(b.node);
  await("four attempts to connect", [&] { return b.node.seen_handshakes().size() >= 4; });
  const size_t events = a.events(KVS_PEER_REJECTED).size();
  KIT_REQUIRE(events < 3, "the same rejection was reported " + show(events) + " times");
}

void new_reason(Context& c) {
  Rejecting b(c);
  Node a(c, {.id = 1});
  a.set_peer(b.node);
  a.await_events(KVS_PEER_REJECTED);
  b.reason = 2;
  await("a REJECTED event with the new reason",
        [&] { return a.events(KVS_PEER_REJECTED).back().message == "reason 2"; });
}

void wrong_node(Context& c) {
  Node other(c, {.id = 3}), a(c, {.id = 1});
  a.set_peer(2, other.address());
  expect_equal("the message of the REJECTED_HERE event",
               a.await_events(KVS_PEER_REJECTED_HERE).front().message,
               "another node answered: id=3");
}

void replaced_handshake(Context& c) {
  Node b(c, {.id = 2}), a(c, {.id = 1});
  a.set_handshake(handshake_of(41));
  const Step step("after set_handshake() made node 1 introduce itself as node 41");
  a.connect(b);
  a.send_surely(2, KVS_LANE_LOG, "x");
  b.await_messages(41, KVS_LANE_LOG, 1);
}

void opaque_handshake(Context& c) {
  Node b(c, {.id = 2}), a(c, {.id = 1});
  std::string handshake = handshake_of(1) + std::string(1, '\0') + std::string(4000, '\xff');
  handshake.resize(4096, 'z');
  a.set_handshake(handshake);
  a.connect(b);
  KIT_REQUIRE(!b.seen_handshakes().empty(), "CONNECTED came before the peer saw the handshake");
  expect_equal("kvs_handshake.remote", b.seen_handshakes().front().remote, handshake);
}

void oversized_handshake(Context& c) {
  allow_host_bug();
  Node node(c, {});
  const std::string handshake(4097, 'z');
  const kvs_slice slice = sdk::slice(handshake);
  expect_status("set_handshake() with 4,097 bytes", node.api.set_handshake(node.raw(), &slice),
                KVS_E_INVALID);
}

void provisional_peer(Context& c) {
  const kvs_node_id provisional = kProvisionalBit | 5;
  Node b(c, {.id = 2}), a(c, {.id = 1});
  a.set_peer(provisional, b.address());
  await("the handshake of a provisional peer", [&] { return !a.seen_handshakes().empty(); });
  expect_equal("kvs_handshake.dialed", a.seen_handshakes().front().dialed, provisional);
  expect_equal("kvs_handshake.remote", a.seen_handshakes().front().remote, handshake_of(2));
  expect_ok("peer_remove()", a.remove_peer(provisional));
  const Step step("after the provisional peer was replaced by the real one");
  a.connect(b);
  a.deliver(b, KVS_LANE_CONTROL, "x");
}

}  // namespace

void add_handshake_cases(Suite& suite) {
  suite.add({
      {"handshake-reaches-both-hosts",
       "Both hosts see the other side's handshake and which side dialled.", kMust, kTransport,
       both_hosts_check},
      {"handshake-principal-is-empty",
       "kvs_handshake has the member `principal`, which is empty without TLS.", kMust, kTransport,
       principal_is_empty},
      {"handshake-rejected-by-peer",
       "If the peer's host rejects the handshake, a REJECTED event has its status and message.",
       kMust, kTransport, rejected_there},
      {"handshake-rejected-here",
       "If the dialling host rejects the handshake, it gets REJECTED_HERE and nothing is sent.",
       kMust, kTransport, rejected_here},
      {"handshake-is-retried", "A rejected peer is dialled again until it is accepted.", kMust,
       kTransport, rejected_is_retried},
      {"handshake-rejection-is-not-repeated",
       "The same rejection is not reported on every attempt.", kShould, kTransport,
       repeated_rejection},
      {"handshake-new-reason-is-reported", "A rejection for a different reason is a new event.",
       kMust, kTransport, new_reason},
      {"handshake-wrong-node", "The dialling host can reject another node at the peer's address.",
       kMust, kTransport, wrong_node},
      {"handshake-is-replaced", "set_handshake() applies to later connections.", kMust, kTransport,
       replaced_handshake},
      {"handshake-is-opaque", "A handshake of 4 KiB of arbitrary bytes arrives unchanged.", kMust,
       kTransport, opaque_handshake},
      {"handshake-above-limit", "set_handshake() refuses more than 4 KiB with INVALID.", kShould,
       kTransport, oversized_handshake},
      {"handshake-provisional-peer",
       "A provisional id can be dialled and then replaced by the real one.", kMust, kTransport,
       provisional_peer},
  });
}

}  // namespace kvstore::check::transport
