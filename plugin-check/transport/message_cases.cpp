// Goal: an accepted message arrives whole, once, in order, and on the lane that it was sent on.
// Method: numbered messages of many sizes and shapes between instances in one process.
#include <thread>

#include "transport/cases.hpp"
#include "transport/node.hpp"

namespace kvstore::check::transport {
namespace {

std::string pattern(size_t size) {
  std::string bytes(size, '\0');
  for (size_t i = 0; i < size; ++i) bytes[i] = static_cast<char>(i * 7 + i / 251);
  return bytes;
}

// Waits for the messages from node 1 and compares them.
void expect_messages(const Node& node, uint32_t lane, const std::vector<std::string>& expected) {
  node.await_messages(1, lane, expected.size());
  const std::vector<std::string> found = node.received(1, lane);
  for (size_t i = 0; i < expected.size(); ++i) {
    KIT_REQUIRE(found[i] == expected[i], "message " + show(i) + " on lane " + show(lane) + " is " +
                                             show(found[i]) + ", expected " + show(expected[i]));
  }
}

void order_in_lane(Context& c) {
  Pair pair(c);
  std::vector<std::string> numbers;
  for (int i = 0; i < 100'000 / kRoundsDivisor; ++i) numbers.push_back(std::to_string(i));
  std::vector<std::thread> senders;
  for (uint32_t lane = 0; lane < KVS_LANE_COUNT; ++lane) {
    senders.emplace_back([&, lane] {
      std::vector<kvs_tx_message> messages;
      for (const std::string& number : numbers) messages.push_back(pair.a.outbox().make({number}));
      pair.a.send_all(2, lane, messages);
    });
  }
  for (std::thread& sender : senders) sender.join();
  for (uint32_t lane = 0; lane < KVS_LANE_COUNT; ++lane) expect_messages(pair.b, lane, numbers);
  pair.a.await_releases();
}

void parts_are_joined(Context& c) {
  Pair pair(c);
  const std::vector<std::vector<std::string>> shapes = {
      {},
      {""},
      {"a"},
      {"", "b", ""},
      {"one ", "two ", "three"},
      {std::string(1, '\0'), "x", pattern(100'000), "end"},
      std::vector<std::string>(1000, "part.")};
  std::vector<std::string> expected;
  for (const auto& parts : shapes) {
    expected.emplace_back();
    for (const std::string& part : parts) expected.back() += part;
    pair.a.send_all(2, KVS_LANE_LOG, {pair.a.outbox().make(parts)});
  }
  expect_messages(pair.b, KVS_LANE_LOG, expected);
  pair.a.await_releases();
}

void every_size(Context& c) {
  Pair pair(c, {.message_bytes_max = 300'000});
  std::vector<std::string> expected;
  for (const size_t size : std::initializer_list<size_t>{
           0,      1,      2,       3,       4,       5,       127,    128,
           4095,   4096,   4097,    16'383,  16'384,  16'385,  65'535, 65'536,
           65'537, 99'999, 131'071, 131'073, 262'144, 299'999, 300'000}) {
    expected.push_back(pattern(size));
    pair.a.send_surely(2, KVS_LANE_CLIENT, expected.back());
  }
  expect_messages(pair.b, KVS_LANE_CLIENT, expected);
}

// Sends a valid message and `bad` in one call.  Only the first may be accepted.
void expect_second_refused(Pair& pair, const kvs_tx_message& bad, kvs_status expected) {
  const uint64_t before = pair.b.received_count(1, KVS_LANE_LOG);
  const kvs_tx_message two[] = {pair.a.outbox().make({"valid"}), bad};
  const Node::Sent sent = pair.a.send_array(2, KVS_LANE_LOG, two, 2);
  expect_status("send()", sent.status, expected);
  expect_equal("*accepted", sent.accepted, 1);
  bad.release(bad.owner);
  pair.a.send_surely(2, KVS_LANE_LOG, "next");
  pair.b.await_messages(1, KVS_LANE_LOG, before + 2);
  expect_equal("the next message", pair.b.received(1, KVS_LANE_LOG).back(), "next");
  pair.a.await_releases();
}

void above_limit(Context& c) {
  allow_host_bug();
  Pair pair(c, {.message_bytes_max = 300'000});
  const Step step("with a valid message followed by one of message_bytes_max + 1 bytes");
  expect_second_refused(pair, pair.a.outbox().make({pattern(300'000), "x"}), KVS_E_INVALID);
}

void unknown_message_flags(Context& c) {
  allow_host_bug();
  Pair pair(c);
  for (uint32_t bit = 0; bit < 32; ++bit) {
    const Step step("with a valid message followed by one with bit " + show(bit) + " in its flags");
    kvs_tx_message message = pair.a.outbox().make({"flagged"});
    message.flags = 1u << bit;
    expect_second_refused(pair, message, KVS_E_UNSUPPORTED);
  }
}

void unreachable_peers(Context& c) {
  Pair pair(c);
  expect_status("send() to an unknown peer", pair.a.send(99, KVS_LANE_LOG, "x"), KVS_E_UNREACHABLE);
  pair.a.set_peer(3, kUnreachableAddress);
  expect_status("send() to a peer that was never connected", pair.a.send(3, KVS_LANE_LOG, "x"),
                KVS_E_UNREACHABLE);
}

void unusual_arguments(Context& c) {
  allow_host_bug();
  Pair pair(c);
  expect_status("send() on lane 3", pair.a.send(2, KVS_LANE_COUNT, "x"), KVS_E_INVALID);
  expect_ok("send() of no messages", pair.a.send_array(2, KVS_LANE_LOG, nullptr, 0).status);
}

void large_volume(Context& c) {
  Pair pair(c, {.lane_queue_bytes_max = 8 << 20});
  pair.b.keep_messages = false;
  const std::string mebibyte = pattern(1 << 20);
  const uint64_t count = 320 / kRoundsDivisor;
  for (uint64_t i = 0; i < count; ++i) pair.a.send_surely(2, KVS_LANE_LOG, mebibyte);
  pair.b.await_messages(1, KVS_LANE_LOG, count);
  expect_equal("the number of CONNECTED events", pair.a.events(KVS_PEER_CONNECTED).size(), 1);
  expect_equal("the number of DISCONNECTED events", pair.a.events(KVS_PEER_DISCONNECTED).size(), 0);
}

void full_mesh(Context& c) {
  Node first(c, {.id = 1}), second(c, {.id = 2}), third(c, {.id = 3});
  std::vector<std::pair<Node*, Node*>> links;
  for (Node* from : {&first, &second, &third}) {
    for (Node* to : {&first, &second, &third}) {
      if (from != to) links.emplace_back(from, to);
    }
  }
  for (const auto& [from, to] : links) from->set_peer(*to);
  for (const auto& [from, to] : links) {
    const std::string text = "from node " + show(from->id()) + " to node " + show(to->id());
    from->await_connected(to->id());
    from->deliver(*to, KVS_LANE_CONTROL, text);
    expect_equal("the message", to->received(from->id(), KVS_LANE_CONTROL).front(), text);
  }
}

}  // namespace

void add_message_cases(Suite& suite) {
  suite.add({
      {"messages-keep-order", "100,000 messages on each lane arrive once and in order.", kMust,
       kTransport, order_in_lane},
      {"message-parts-are-joined",
       "The parts of a message are joined exactly, including empty ones.", kMust, kTransport,
       parts_are_joined},
      {"message-sizes", "Messages from 0 bytes to message_bytes_max arrive unchanged.", kMust,
       kTransport, every_size},
      {"message-above-limit",
       "A message above the limit is INVALID and stays with the caller; earlier ones are accepted.",
       kMust, kTransport, above_limit},
      {"message-unknown-flags",
       "A message with an unknown flag is UNSUPPORTED and stays with the caller.", kMust,
       kTransport, unknown_message_flags},
      {"send-to-unreachable-peer",
       "send() to an unknown or unconnected peer returns UNREACHABLE and accepts nothing.", kMust,
       kTransport, unreachable_peers},
      {"send-unusual-arguments", "An unknown lane is INVALID, and an empty array is OK.", kShould,
       kTransport, unusual_arguments},
      {"messages-large-volume", "320 MiB pass through one session without a reconnect.", kMust,
       kTransport, large_volume},
      {"messages-full-mesh", "Each of three nodes reaches the other two.", kMust, kTransport,
       full_mesh},
  });
}

}  // namespace kvstore::check::transport
