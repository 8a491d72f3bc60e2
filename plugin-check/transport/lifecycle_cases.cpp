// Goal: an instance can be opened, started, stopped and closed in every legal order, and refuses
// invalid arguments.
// Method: direct calls of the table.
#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

#include "transport/cases.hpp"
#include "transport/node.hpp"

namespace kvstore::check::transport {
namespace {

void unknown_extension(Context& c) {
  Node node(c, {}, false);
  KIT_REQUIRE(node.api.get_extension(node.raw(), "example.unknown/1") == nullptr,
              "get_extension(\"example.unknown/1\") did not return NULL");
}

void address_in_use(Context& c) {
  Node first(c, {});
  const Step step("with the address of a running instance");
  Node second(c, {.listen = first.address()}, false);
  kvs_error err = sdk::make_error();
  const kvs_status status = second.try_start(&err);
  expect_status("start()", status, KVS_E_IO, message_of(err));
  KIT_REQUIRE(message_of(err).find(first.address()) != std::string::npos,
              "the error " + show(message_of(err)) + " does not name " + first.address());
}

void port_zero(Context& c) {
  Node a(c, {}), b(c, {});
  KIT_REQUIRE(!a.address().ends_with(":0"), "bound_address() reported " + show(a.address()));
  KIT_REQUIRE(a.address() != b.address(), "two instances reported " + show(a.address()));
}

void close_without_start(Context& c) {
  Node b(c, {.id = 2});
  {
    Node a(c, {.id = 1}, false);
    a.set_peer(b);
    sleep_ms(50);
  }
  KIT_REQUIRE(b.seen_handshakes().empty(), "the transport dialled a peer before start()");
}

void peers_before_start(Context& c) {
  Node b(c, {.id = 2}), a(c, {.id = 1}, false);
  a.set_peer(b);
  a.start();
  a.await_connected(2);
}

void closed_after_stop(Context& c) {
  Pair pair(c);
  pair.a.stop();
  const Step step("after stop()");
  expect_status("send()", pair.a.send(2, KVS_LANE_LOG, "x"), KVS_E_CLOSED);
  expect_status("peer_set()", pair.a.try_set_peer(3, kUnreachableAddress), KVS_E_CLOSED);
  expect_status("peer_remove()", pair.a.remove_peer(2), KVS_E_CLOSED);
}

void calls_out_of_order(Context& c) {
  Node node(c, {}, false);
  std::string address;
  KIT_REQUIRE(node.api.bound_address(node.raw(), sdk::append_to_string, &address) != KVS_OK,
              "bound_address() returned OK before start()");
  node.start();
  node.api.stop(node.raw());
  node.stop();
}

void invalid_peers(Context& c) {
  allow_host_bug();
  Node node(c, {});
  expect_status("peer_set() with id 0", node.try_set_peer(0, kUnreachableAddress), KVS_E_INVALID);
  for (const char* address : {"", "no-port"}) {
    expect_status("peer_set() with the address " + show(address), node.try_set_peer(2, address),
                  KVS_E_INVALID);
  }
}

void remove_unknown_peer(Context& c) {
  Node node(c, {});
  expect_ok("peer_remove() of an unknown id", node.remove_peer(77));
}

void unknown_option_flags(Context& c) {
  allow_host_bug();
  for (uint32_t bit = 0; bit < 32; ++bit) {
    Node node(*c.plugin.transport, {.flags = 1u << bit});
    expect_status("open() with bit " + show(bit) + " set in kvs_transport_options.flags",
                  node.try_open({test_host(), c.config, nullptr, {}}), KVS_E_UNSUPPORTED);
  }
}

void unknown_peer_flags(Context& c) {
  allow_host_bug();
  Node a(c, {.id = 1}), b(c, {.id = 2});
  for (uint32_t bit = 0; bit < 32; ++bit) {
    expect_status("peer_set() with bit " + show(bit) + " set in kvs_peer.flags",
                  a.try_set_peer(2, b.address(), 1u << bit), KVS_E_UNSUPPORTED);
  }
  sleep_ms(50);
  KIT_REQUIRE(b.seen_handshakes().empty(), "the transport dialled a peer that it had refused");
}

void stats_are_json(Context& c) {
  Pair pair(c);
  std::string text;
  expect_ok("stats()", pair.a.api.stats(pair.a.raw(), sdk::append_to_string, &text));
  const std::string trimmed = text.substr(0, text.find_last_not_of(" \n") + 1);
  KIT_REQUIRE(trimmed.starts_with("{") && trimmed.ends_with("}"),
              "stats() delivered " + show(text) + ", expected a JSON object");
}

void peers_are_not_shared(Context& c) {
  Pair pair(c);
  Node third(c, {.id = 3});
  third.connect(pair.b);
  expect_status("send() to a peer that only another instance knows",
                third.send(1, KVS_LANE_LOG, "x"), KVS_E_UNREACHABLE);
  third.deliver(pair.b, KVS_LANE_LOG, "from node 3");
  KIT_REQUIRE(pair.b.received_count(1, KVS_LANE_LOG) == 0,
              "a message of node 3 was also reported as coming from node 1");
}

}  // namespace

void add_lifecycle_cases(Suite& suite) {
  suite.add({
      {"transport-unknown-extension", "get_extension() returns NULL for an unknown id.", kMust,
       kTransport, unknown_extension},
      {"transport-address-in-use",
       "With an address in use, open() succeeds and start() fails with IO and names it.", kMust,
       kTransport, address_in_use},
      {"transport-port-zero", "With port 0, each instance reports an address of its own.", kMust,
       kTransport, port_zero},
      {"transport-close-without-start",
       "An instance that is never started dials no peer and can be closed.", kMust, kTransport,
       close_without_start},
      {"transport-peers-before-start", "start() dials the peers that were set before it.", kMust,
       kTransport, peers_before_start},
      {"transport-closed-after-stop",
       "After stop(), send(), peer_set() and peer_remove() return CLOSED.", kMust, kTransport,
       closed_after_stop},
      {"transport-calls-out-of-order",
       "bound_address() before start() fails, and a second stop() does nothing.", kShould,
       kTransport, calls_out_of_order},
      {"transport-unknown-flags", "open() refuses every unknown flag with UNSUPPORTED.", kMust,
       kTransport, unknown_option_flags},
      {"transport-stats-are-json", "stats() delivers a JSON object.", kMust, kTransport,
       stats_are_json},
      {"peer-invalid-is-refused", "peer_set() refuses id 0 and an address without a port.", kShould,
       kTransport, invalid_peers},
      {"peer-unknown-flags", "peer_set() refuses every unknown flag with UNSUPPORTED.", kMust,
       kTransport, unknown_peer_flags},
      {"peer-remove-unknown-id", "Removing an unknown peer is not an error.", kMust, kTransport,
       remove_unknown_peer},
      {"peers-are-not-shared", "An instance does not know the peers of another one.", kMust,
       kTransport, peers_are_not_shared},
  });
}

}  // namespace kvstore::check::transport
