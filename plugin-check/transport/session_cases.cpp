// Goal: sessions begin and end correctly when a peer restarts, moves or is removed, and when the
// transport stops.
// Method: do each of these, also while messages flow, and look at the events and the releases.
#include <optional>
#include <thread>

#include "transport/cases.hpp"
#include "transport/node.hpp"

namespace kvstore::check::transport {
namespace {

// Keeps sending on all lanes until it is destroyed.
class Load {
 public:
  Load(Node& from, kvs_node_id to) {
    thread_ = std::thread([this, &from, to] {
      for (uint64_t i = 0; !stop_; ++i) {
        for (uint32_t lane = 0; lane < KVS_LANE_COUNT; ++lane) {
          if (from.send(to, lane, std::string(100 + i % 3000, 'l')) == KVS_OK) accepted_++;
        }
        if (i % 16 == 0) std::this_thread::yield();
      }
    });
    await("send() to accept 500 messages", [this] { return accepted_ >= 500; });
  }
  ~Load() {
    stop_ = true;
    thread_.join();
  }

 private:
  std::atomic<bool> stop_{false};
  std::atomic<uint64_t> accepted_{0};
  std::thread thread_;
};

void expect_sessions_increase(const Node& node) {
  const std::vector<Event> connected = node.events(KVS_PEER_CONNECTED);
  for (size_t i = 1; i < connected.size(); ++i) {
    KIT_REQUIRE(connected[i].session > connected[i - 1].session,
                "CONNECTED had session " + show(connected[i].session) + " after session " +
                    show(connected[i - 1].session));
  }
}

void peer_restarts(Context& c) {
  Node a(c, {.id = 1});
  std::optional<Node> b(std::in_place, c, NodeOptions{.id = 2});
  const std::string address = b->address();
  a.connect(*b);
  b.reset();
  const Step step("after the peer stopped");
  // The transport may need traffic to notice it, as with the heartbeats of a real host.
  await("a DISCONNECTED event", [&] {
    a.send(2, KVS_LANE_CONTROL, "heartbeat");
    return !a.is_connected(2);
  });
  expect_status("send()", a.send(2, KVS_LANE_LOG, "x"), KVS_E_UNREACHABLE);
  b.emplace(c, NodeOptions{.id = 2, .listen = address});
  const std::vector<Event> connected = a.await_events(KVS_PEER_CONNECTED, 2);
  expect_sessions_increase(a);
  expect_equal("the session of the DISCONNECTED event", a.events(KVS_PEER_DISCONNECTED)[0].session,
               connected[0].session);
  a.deliver(*b, KVS_LANE_LOG, "again");
}

void same_peer_again(Context& c) {
  Pair pair(c);
  for (int i = 0; i < 10; ++i) pair.a.set_peer(pair.b);
  pair.a.deliver(pair.b, KVS_LANE_LOG, "x");
  expect_equal("the number of CONNECTED events", pair.a.events(KVS_PEER_CONNECTED).size(), 1);
  expect_equal("the number of DISCONNECTED events", pair.a.events(KVS_PEER_DISCONNECTED).size(), 0);
}

void new_address(Context& c) {
  Node a(c, {.id = 1}), before(c, {.id = 2}), after(c, {.id = 2});
  a.connect(before);
  a.set_peer(after);
  const Step step("after peer_set() changed the address");
  a.await_events(KVS_PEER_CONNECTED, 2);
  expect_equal("the number of DISCONNECTED events", a.events(KVS_PEER_DISCONNECTED).size(), 1);
  a.deliver(after, KVS_LANE_CONTROL, "x");
  KIT_REQUIRE(before.received_count(1, KVS_LANE_CONTROL) == 0, "the old address got the message");
}

void late_peer(Context& c) {
  const std::string address = Node(c, {.id = 2}).address();
  Node a(c, {.id = 1});
  a.set_peer(2, address);
  sleep_ms(20);
  Node b(c, {.id = 2, .listen = address});
  a.await_connected(2);
}

void remove_under_load(Context& c) {
  Pair pair(c);
  pair.b.keep_messages = false;
  for (size_t round = 0; round < 5; ++round) {
    size_t events = 0;
    {
      const Load load(pair.a, 2);
      expect_ok("peer_remove()", pair.a.remove_peer(2));
      events = pair.a.events().size();
    }
    pair.a.expect_released("peer_remove() returned");
    expect_status("send() to a removed peer", pair.a.send(2, KVS_LANE_LOG, "x"), KVS_E_UNREACHABLE);
    sleep_ms(20);
    KIT_REQUIRE(pair.a.events().size() == events,
                "on_peer() was called for a peer after peer_remove() had returned");
    pair.a.set_peer(pair.b);
    pair.a.await_events(KVS_PEER_CONNECTED, round + 2);
  }
  expect_sessions_increase(pair.a);
}

void stop_under_load(Context& c) {
  for (int round = 0; round < 4; ++round) {
    Pair pair(c);
    pair.a.keep_messages = pair.b.keep_messages = false;
    {
      const Load there(pair.a, 2), back(pair.b, 1);
      (round % 2 == 0 ? pair.a : pair.b).stop();
      sleep_ms(10);
      (round % 2 == 0 ? pair.b : pair.a).stop();
    }
    sleep_ms(20);  // Node fails the case if a callback comes now
    pair.a.expect_released("stop() returned");
    pair.b.expect_released("stop() returned");
  }
}

void event_order(Context& c) {
  Node a(c, {.id = 1, .lane_queue_bytes_max = 64 << 10});
  for (size_t round = 1; round <= 3; ++round) {
    {
      Node b(c, {.id = 2});
      a.set_peer(b);
      a.await_events(KVS_PEER_CONNECTED, round);
      if (round > 1) const Load load(a, 2);  // the first session ends without any traffic
    }
    a.await_events(KVS_PEER_DISCONNECTED, round);
  }
  expect_sessions_increase(a);
  uint64_t open = 0;
  for (const Event& e : a.events()) {
    if (e.kind == KVS_PEER_CONNECTED) {
      KIT_REQUIRE(open == 0, "CONNECTED came before DISCONNECTED of session " + show(open));
      open = e.session;
    } else if (e.kind == KVS_PEER_DISCONNECTED) {
      expect_equal("the session of a DISCONNECTED event", e.session, open);
      KIT_REQUIRE(e.why != KVS_OK, "`why` of a DISCONNECTED event is OK");
      open = 0;
    } else if (e.kind == KVS_PEER_WRITABLE) {
      KIT_REQUIRE(e.session >= open, "WRITABLE of an old session came in session " + show(open));
    }
  }
}

}  // namespace

void add_session_cases(Suite& suite) {
  suite.add({
      {"peer-restart-is-new-session", "A restarted peer is connected again, in a higher session.",
       kMust, kTransport, peer_restarts},
      {"peer-set-again", "peer_set() with an unchanged address does nothing.", kMust, kTransport,
       same_peer_again},
      {"peer-new-address", "peer_set() with a new address ends the session and connects there.",
       kMust, kTransport, new_address},
      {"peer-starts-later", "A peer that is not listening yet is dialled until it is.", kMust,
       kTransport, late_peer},
      {"peer-remove-under-load",
       "After peer_remove(), the peer is UNREACHABLE and has no events or queued messages.", kMust,
       kTransport, remove_under_load},
      {"no-event-after-stop",
       "After stop() under load, no callback runs and every message has been released.", kMust,
       kTransport, stop_under_load},
      {"session-events-are-ordered",
       "Each session, even an idle one, ends with DISCONNECTED before the next one begins.",
       kShould, kTransport, event_order},
  });
}

}  // namespace kvstore::check::transport
