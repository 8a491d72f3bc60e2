// Goal: a stalled receiver costs the sender only a bounded queue.  It blocks no thread and no other
// lane, and no release is lost.
// Method: the receiving host blocks in on_messages until the case lets it continue.
#include <algorithm>

#include "transport/cases.hpp"
#include "transport/node.hpp"

namespace kvstore::check::transport {
namespace {

constexpr uint64_t kSmallQueueBytes = 256 << 10;
constexpr const char* kSendToReturn =
    "send() to return; it must not block when the peer is stalled";

// Sends on the LOG lane to node 2 until send() returns BUSY.  Returns the number accepted.
uint64_t fill(Node& from) {
  const Watchdog watchdog(kSendToReturn);
  const std::string message(16 << 10, 'm');
  for (uint64_t accepted = 0; accepted < 16'384; ++accepted) {
    const kvs_status status = from.send(2, KVS_LANE_LOG, message);
    if (status == KVS_E_BUSY) return accepted;
    expect_ok("send() to a stalled peer", status);
  }
  fail("send() accepted 256 MiB for a stalled peer, with a lane_queue_bytes_max of 256 KiB");
}

// Stalls the LOG lane of `to`, and fills it until it stays full.  Returns the number accepted.
uint64_t stall(Node& from, Node& to) {
  to.close_gate(KVS_LANE_LOG);
  uint64_t accepted = 0;
  // The buffers of the network take time to fill.
  for (int quiet = 0; quiet < 20;) {
    sleep_ms(5);
    const uint64_t more = fill(from);
    accepted += more;
    quiet = more == 0 ? quiet + 1 : 0;
  }
  return accepted;
}

size_t writables(const Node& node, uint32_t lane) {
  const std::vector<Event> all = node.events(KVS_PEER_WRITABLE);
  return static_cast<size_t>(
      std::count_if(all.begin(), all.end(), [&](const Event& e) { return e.lane == lane; }));
}

void send_does_not_block(Context& c) {
  Pair pair(c, {.lane_queue_bytes_max = kSmallQueueBytes});
  stall(pair.a, pair.b);
}

void one_writable(Context& c) {
  Pair pair(c, {.lane_queue_bytes_max = kSmallQueueBytes});
  uint64_t accepted = stall(pair.a, pair.b);
  size_t before = 0;
  for (uint64_t more = 1; more != 0; accepted += more) {
    before = writables(pair.a, KVS_LANE_LOG);
    more = fill(pair.a);
  }
  pair.b.open_gate(KVS_LANE_LOG);
  const Step step("after send() returned BUSY and the peer continued");
  await("a WRITABLE event for lane 1", [&] { return writables(pair.a, KVS_LANE_LOG) > before; });
  pair.b.await_messages(1, KVS_LANE_LOG, accepted);
  expect_ok("send()", pair.a.send(2, KVS_LANE_LOG, "last"));
  pair.b.await_messages(1, KVS_LANE_LOG, accepted + 1);
  pair.a.await_releases();
  expect_equal("the number of WRITABLE events", writables(pair.a, KVS_LANE_LOG) - before, 1);
}

void send_on_other_lanes(Node& from) {
  for (int i = 0; i < 50; ++i) {
    expect_ok("send() on lane 0", from.send(2, KVS_LANE_CONTROL, "heartbeat"));
    expect_ok("send() on lane 2", from.send(2, KVS_LANE_CLIENT, "request"));
  }
}

void separate_queues(Context& c) {
  Pair pair(c, {.lane_queue_bytes_max = kSmallQueueBytes});
  stall(pair.a, pair.b);
  const Step step("while lane 1 was full");
  send_on_other_lanes(pair.a);
  pair.b.open_gate(KVS_LANE_LOG);
  pair.b.await_messages(1, KVS_LANE_CONTROL, 50);
  pair.b.await_messages(1, KVS_LANE_CLIENT, 50);
  KIT_REQUIRE(writables(pair.a, KVS_LANE_CONTROL) == 0, "lane 0 got a WRITABLE without a BUSY");
}

void separate_delivery(Context& c) {
  Pair pair(c, {.lane_queue_bytes_max = kSmallQueueBytes});
  stall(pair.a, pair.b);
  const Step step("while on_messages() was blocked for lane 1");
  send_on_other_lanes(pair.a);
  pair.b.await_messages(1, KVS_LANE_CONTROL, 50);
  pair.b.await_messages(1, KVS_LANE_CLIENT, 50);
}

void larger_than_queue(Context& c) {
  Pair pair(c, {.lane_queue_bytes_max = 4096});
  const Step step("with messages of 100,000 bytes and a lane_queue_bytes_max of 4,096");
  pair.a.send_surely(2, KVS_LANE_LOG, std::string(100'000, 'x'));
  pair.a.send_surely(2, KVS_LANE_LOG, std::string(100'000, 'y'));
  pair.b.await_messages(1, KVS_LANE_LOG, 2);
}

void empty_messages(Context& c) {
  Pair pair(c, {.lane_queue_bytes_max = 16 << 10});
  pair.b.keep_messages = false;
  pair.b.close_gate(KVS_LANE_LOG);
  const kvs_tx_message empty{nullptr, 0, 0, nullptr, [](void*) noexcept {}};
  kvs_status status = KVS_OK;
  for (int i = 0; i < 5'000'000 && status == KVS_OK; ++i) {
    status = pair.a.send_array(2, KVS_LANE_LOG, &empty, 1).status;
  }
  expect_status("the last of 5,000,000 sends of an empty message to a stalled peer", status,
                KVS_E_BUSY);
}

void release_on_disconnect(Context& c) {
  Node a(c, {.id = 1, .lane_queue_bytes_max = kSmallQueueBytes});
  {
    Node b(c, {.id = 2});
    a.connect(b);
    stall(a, b);
  }
  const Step step("after the peer stopped");
  a.await_releases();
  a.await_events(KVS_PEER_DISCONNECTED);
}

void release_on_remove(Context& c) {
  Pair pair(c, {.lane_queue_bytes_max = kSmallQueueBytes});
  stall(pair.a, pair.b);
  pair.b.open_gate(KVS_LANE_LOG);
  expect_ok("peer_remove()", pair.a.remove_peer(2));
  pair.a.expect_released("peer_remove() returned");
}

void release_on_stop(Context& c) {
  Pair pair(c, {.lane_queue_bytes_max = kSmallQueueBytes});
  for (int i = 0; i < 1000; ++i) {
    for (uint32_t lane = 0; lane < KVS_LANE_COUNT; ++lane) {
      pair.a.send(2, lane, std::string(5000, 's'));
    }
  }
  pair.a.stop();
  pair.a.expect_released("stop() returned");
}

}  // namespace

void add_pressure_cases(Suite& suite) {
  suite.add({
      {"send-does-not-block", "With a stalled peer, send() returns BUSY and does not block.", kMust,
       kTransport, send_does_not_block},
      {"writable-follows-busy", "One WRITABLE event follows BUSY when the lane has space again.",
       kMust, kTransport, one_writable},
      {"lanes-have-separate-queues", "A full lane does not make the other lanes BUSY.", kMust,
       kTransport, separate_queues},
      {"lanes-are-delivered-separately",
       "A lane that is blocked in on_messages() does not delay the other lanes.", kShould,
       kTransport, separate_delivery},
      {"message-larger-than-queue",
       "An empty queue accepts a message that is larger than its limit.", kMust, kTransport,
       larger_than_queue},
      {"empty-messages-are-bounded", "Empty messages count against the limit of the queue.",
       kShould, kTransport, empty_messages},
      {"release-on-disconnect", "Queued messages are released exactly once when the peer stops.",
       kMust, kTransport, release_on_disconnect},
      {"release-on-peer-remove", "peer_remove() releases each queued message exactly once.", kMust,
       kTransport, release_on_remove},
      {"release-on-stop", "Each accepted message is released exactly once before stop() returns.",
       kMust, kTransport, release_on_stop},
  });
}

}  // namespace kvstore::check::transport
