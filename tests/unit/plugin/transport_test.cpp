// Goal: the C++ wrapper of a transport passes everything through both ways without losing or
// leaking a buffer, and its proxy catches each contract violation by a plugin and each misuse by
// the host.
// Method: a transport without a network, broken in one way per case; events are called as a plugin
// would; host bugs run in a child process that must abort.
#include "plugin/transport.hpp"

#include <memory>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "plugin/slice.hpp"
#include "support/guarded_struct.hpp"
#include "unit/plugin/aborts.hpp"
#include "unit/plugin/fake_host.hpp"
#include "unit/plugin/fake_transport.hpp"

namespace kvstore::transport_test {
using plugin::InstanceOptions;
using plugin::Transport;
using plugin::TxMessage;
using plugin::TxStream;
using test::aborts;
using test::FakeHost;
using test::FakeTransport;

namespace {

struct CountingStream : plugin::RxStream {
  explicit CountingStream(std::string* log_in) : log(log_in) {}
  ~CountingStream() override { *log += "gone "; }
  Status write(Bytes chunk) override { return *log += std::string(chunk) + ' ', Status(); }
  Status finish() override { return *log += "finish ", Status(Code::kBusy, "no"); }
  void abort(Code why) override { *log += std::string(code_name(why)) + ' '; }
  std::string* log;
};

struct Events : plugin::TransportEvents {
  void on_messages(std::span<plugin::RxMessage> messages) override {
    for (plugin::RxMessage& m : messages) received.push_back(std::move(m));
  }
  void on_peer(const kvs_peer_event& event) override { peers.push_back(event.kind); }
  Result<kvs_node_id> on_handshake(const kvs_handshake& handshake) override {
    if (handshake.remote.len == 0) return Status(Code::kIncompatible, "an empty handshake");
    principal = plugin::to_bytes(handshake.principal);
    return answer != 0 ? answer : handshake.dialed;
  }
  Result<std::unique_ptr<plugin::RxStream>> on_stream(const kvs_stream_info& info) override {
    if (info.total_bytes > 100) return Status(Code::kNoSpace, "too large");
    return std::unique_ptr<plugin::RxStream>(new CountingStream(&stream_log));
  }
  std::vector<plugin::RxMessage> received;
  std::vector<uint32_t> peers;
  kvs_node_id answer = 0;
  std::string stream_log, principal;
};

struct Fixture {
  Fixture() { test::g_fake_transport = &fake; }
  ~Fixture() { test::g_fake_transport = nullptr; }

  Result<Transport> open(bool checked = true) {
    return Transport::open(&table, host.raw(), {"hi", "h:0", "{}", 1000, 100}, &events,
                           InstanceOptions{checked, "fake"});
  }
  Transport started(bool checked = true) {
    Transport t = open(checked).value();
    REQUIRE(t.start().ok());
    return t;
  }
  bool reported(const char* what) {
    std::string bugs = host.take_bugs();
    INFO(bugs);
    return bugs.find(what) != std::string::npos;
  }
  bool caught(const Status& status, const char* what) {
    return status.code() == Code::kInternal && reported(what);
  }
  // One message from the plugin; counts its release.
  void deliver(kvs_node_id from, uint32_t lane, size_t bytes) {
    static const uint8_t data[200] = {'x'};
    kvs_rx_message m{from, lane, 0, {data, bytes, &released, [](void* owner) noexcept {
                                       ++*static_cast<int*>(owner);
                                     }}};
    fake.events->on_messages(fake.events->ctx, &m, 1);
  }
  void peer_event(uint32_t kind, uint64_t session, kvs_node_id peer = 2) {
    kvs_peer_event e{};
    e.struct_size = sizeof e;
    e.kind = kind;
    e.peer = peer;
    e.session = session;
    fake.events->on_peer(fake.events->ctx, &e);
  }

  kvs_transport_api table = test::fake_transport_table();
  FakeTransport fake;
  FakeHost host;
  Events events;
  int released = 0;
};

std::vector<TxMessage> two_messages() {
  return {{SharedBytes(std::string("a")), SharedBytes(std::string("b"))},
          {SharedBytes(), SharedBytes(std::string("c"))}};
}

kvs_stream_info info(uint64_t total = 0) {
  kvs_stream_info i{};
  i.struct_size = sizeof i;
  i.from = 2;
  i.total_bytes = total;
  return i;
}

}  // namespace

TEST_CASE_FIXTURE(Fixture, "the host reads events only as far as their struct_size") {
  for (bool checked : {false, true}) {
    CAPTURE(checked);
    fake = FakeTransport();
    Transport t = started(checked);
    const kvs_handshake whole{0, 1, 0, plugin::to_slice("x"), {}, plugin::to_slice("node:a")};
    events.answer = 77;
    for (const size_t bytes : {offsetof(kvs_handshake, principal), sizeof whole, size_t{512}}) {
      const test::GuardedStruct handshake(whole, bytes);
      kvs_node_id peer = 0;
      CHECK(fake.events->on_handshake(fake.events->ctx, handshake.get(), &peer, nullptr) == KVS_OK);
      CHECK(events.principal == (bytes < sizeof whole ? "" : "node:a"));
    }
  }
}

TEST_CASE_FIXTURE(Fixture, "the host refuses events without a struct_size") {
  Transport t = started(/*checked=*/false);
  const kvs_handshake handshake{0, 1, 0, plugin::to_slice("x"), {}, {}};
  kvs_node_id peer = 0;
  CHECK(fake.events->on_handshake(fake.events->ctx, &handshake, &peer, nullptr) == KVS_E_INVALID);
  const kvs_peer_event event{0, KVS_PEER_CONNECTED, 2, 1, KVS_OK, 0, {}};
  fake.events->on_peer(fake.events->ctx, &event);
  CHECK(events.peers.empty());
  const kvs_stream_info stream{0, 0, 2, 1, {}};
  kvs_rx_stream rx{};
  CHECK(fake.events->on_stream(fake.events->ctx, &stream, &rx) == KVS_E_INVALID);
}

TEST_CASE_FIXTURE(Fixture, "transport calls pass through, with and without the proxy") {
  for (bool checked : {false, true}) {
    CAPTURE(checked);
    fake = FakeTransport();
    Transport t = started(checked);
    CHECK(fake.handshake == "hi");
    CHECK(t.set_handshake("ho").ok());
    CHECK(fake.handshake == "ho");
    CHECK(t.bound_address().value() == "h:1");
    CHECK(t.stats().value() == "{}");
    CHECK(t.peer_set(2, "h:2").ok());
    CHECK(fake.peer_address == "h:2");
    CHECK(t.peer_remove(2).ok());
    CHECK(fake.removed == 2);
    {
      TxStream stream = t.stream_open(2, "head", 9, 100).value();
      CHECK(stream.write("chunk", 100).ok());
      TxStream moved = std::move(stream);
      CHECK(moved.finish(100).ok());
      TxStream dropped = t.stream_open(2, "head", 9, 100).value();
    }
    CHECK(fake.streams == 0);
    CHECK(fake.streamed == "head");
    Transport other = std::move(t);
    other.close();
    CHECK(!fake.open);
    CHECK(!fake.started);
  }
  CHECK(host.take_bugs() == "");
}

TEST_CASE_FIXTURE(Fixture, "a sent message stays alive until the transport releases it") {
  for (bool checked : {false, true}) {
    for (bool at_once : {false, true}) {
      fake = FakeTransport();
      fake.release_at_once = at_once;
      Transport t = started(checked);
      auto bytes = std::make_shared<std::string>("body");
      std::weak_ptr<std::string> alive = bytes;
      std::vector<TxMessage> messages{
          {SharedBytes(std::string("head")), SharedBytes(bytes, *bytes)}};
      uint32_t accepted = 0;
      CHECK(t.send(2, KVS_LANE_LOG, messages, &accepted).ok());
      CHECK(accepted == 1);
      CHECK(fake.sent == "headbody|");
      bytes.reset();
      messages.clear();
      CHECK(alive.expired() == at_once);
      fake.release_all();
      CHECK(alive.expired());
    }
  }
  CHECK(host.take_bugs() == "");
}

TEST_CASE_FIXTURE(Fixture, "refused messages stay with the caller") {
  for (bool checked : {false, true}) {
    fake = FakeTransport();
    fake.accept_max = 1;
    Transport t = started(checked);
    std::vector<TxMessage> messages = two_messages();
    uint32_t accepted = 9;
    CHECK(t.send(2, KVS_LANE_CONTROL, messages, &accepted).code() == Code::kBusy);
    CHECK(accepted == 1);
    CHECK(fake.sent == "ab|");
    fake.accept_max = 0;
    fake.refusal = KVS_E_UNREACHABLE;
    CHECK(t.send(2, KVS_LANE_CONTROL, messages, &accepted).code() == Code::kUnreachable);
    CHECK(t.send(2, KVS_LANE_CONTROL, {}, &accepted).ok());
  }
  CHECK(host.take_bugs() == "");
}

TEST_CASE_FIXTURE(Fixture,
                  "events reach the host, and payloads are released with their last copy") {
  for (bool checked : {false, true}) {
    released = 0;
    events = Events();
    Transport t = started(checked);
    deliver(2, KVS_LANE_LOG, 5);
    REQUIRE(events.received.size() == 1);
    CHECK(events.received[0].payload.size() == 5);
    CHECK(released == 0);
    events.received.clear();
    CHECK(released == 1);
    peer_event(KVS_PEER_CONNECTED, 1);
    peer_event(KVS_PEER_DISCONNECTED, 1);
    peer_event(KVS_PEER_CONNECTED, 2);
    CHECK(events.peers == std::vector<uint32_t>{1, 2, 1});

    kvs_handshake handshake{};
    handshake.struct_size = sizeof handshake;
    handshake.incoming = 1;
    kvs_node_id peer = 0;
    kvs_error err{};
    err.struct_size = sizeof err;
    CHECK(fake.events->on_handshake(fake.events->ctx, &handshake, &peer, &err) ==
          KVS_E_INCOMPATIBLE);
    CHECK(std::string(err.message) == "an empty handshake");
    handshake.remote = plugin::to_slice("x");
    events.answer = 77;
    CHECK(fake.events->on_handshake(fake.events->ctx, &handshake, &peer, &err) == KVS_OK);
    CHECK(peer == 77);

    kvs_rx_stream rx{};
    kvs_stream_info large = info(101), small = info(9);
    CHECK(fake.events->on_stream(fake.events->ctx, &large, &rx) == KVS_E_NO_SPACE);
    CHECK(fake.events->on_stream(fake.events->ctx, &small, &rx) == KVS_OK);
    kvs_slice chunk = plugin::to_slice("chunk");
    CHECK(rx.write(rx.ctx, &chunk) == KVS_OK);
    CHECK(rx.finish(rx.ctx) == KVS_E_BUSY);
    CHECK(fake.events->on_stream(fake.events->ctx, &small, &rx) == KVS_OK);
    rx.abort(rx.ctx, KVS_E_TIMEOUT);
    CHECK(events.stream_log == "chunk finish gone timeout gone ");
  }
  CHECK(host.take_bugs() == "");
}

TEST_CASE_FIXTURE(Fixture, "contract violations by send and stop are reported") {
  Transport t = started();
  std::vector<TxMessage> messages = two_messages();
  uint32_t accepted = 0;
  auto send = [&] { return t.send(2, KVS_LANE_LOG, messages, &accepted); };

  SUBCASE("released twice") {
    REQUIRE(send().ok());
    kvs_tx_message m = fake.taken[0];
    m.release(m.owner);
    CHECK(host.take_bugs() == "");
    m.release(m.owner);
    CHECK(reported("released a second time"));
    fake.taken.erase(fake.taken.begin());
  }
  SUBCASE("released although refused") {
    fake.accept_max = 0;
    fake.release_refused = true;
    CHECK(caught(send(), "released a message that it refused"));
  }
  SUBCASE("wrong counts") {
    fake.lie_about_accepted = true;
    CHECK(caught(send(), "accepted more messages"));
    fake.lie_about_accepted = false;
    fake.accept_max = 1;
    fake.refusal = KVS_OK;
    CHECK(caught(send(), "without accepting every message"));
    fake.refusal = KVS_E_INVALID;
    CHECK(caught(send(), "refused a valid message"));
  }
  SUBCASE("calls back inside send") {
    fake.call_back_in_send = true;
    CHECK(send().ok());
    CHECK(reported("on_peer: called inside send()"));
    CHECK(events.peers.empty());
  }
  SUBCASE("keeps messages and streams after stop") {
    fake.keep_on_stop = true;
    REQUIRE(send().ok());
    kvs_rx_stream rx{};
    kvs_stream_info i = info();
    REQUIRE(fake.events->on_stream(fake.events->ctx, &i, &rx) == KVS_OK);
    t.stop();
    std::string bugs = host.take_bugs();
    CHECK(bugs.find("did not release 2 messages") != std::string::npos);
    CHECK(bugs.find("did not end 1 incoming streams") != std::string::npos);
    fake.release_all();
    rx.abort(rx.ctx, KVS_E_CLOSED);
  }
  SUBCASE("no handle") {
    fake.null_handles = true;
    CHECK(caught(t.stream_open(2, "", 0, 1).status(), "without a handle"));
  }
}

TEST_CASE_FIXTURE(Fixture, "malformed and untimely events are reported and kept from the host") {
  Transport t = open().value();
  SUBCASE("before start") {
    deliver(2, KVS_LANE_LOG, 1);
    CHECK(reported("before start() or after stop()"));
    CHECK(released == 1);
    peer_event(KVS_PEER_CONNECTED, 1);
    CHECK(reported("before start() or after stop()"));
  }
  SUBCASE("messages") {
    REQUIRE(t.start().ok());
    deliver(0, KVS_LANE_LOG, 1);
    CHECK(reported("from node 0"));
    deliver(2, 7, 1);
    CHECK(reported("unknown lane"));
    deliver(2, KVS_LANE_LOG, 101);
    CHECK(reported("above the limit"));
    CHECK(released == 3);
    fake.events->on_messages(fake.events->ctx, nullptr, 0);
    CHECK(reported("delivered no message"));
  }
  SUBCASE("peer events") {
    REQUIRE(t.start().ok());
    peer_event(9, 1);
    CHECK(reported("malformed event"));
    peer_event(KVS_PEER_CONNECTED, 1, 0);
    CHECK(reported("malformed event"));
    peer_event(KVS_PEER_CONNECTED, 5);
    peer_event(KVS_PEER_CONNECTED, 5);
    CHECK(reported("does not have a higher number"));
  }
  SUBCASE("handshake") {
    REQUIRE(t.start().ok());
    kvs_handshake handshake{};
    handshake.dialed = 3;
    kvs_node_id peer = 4;
    CHECK(fake.events->on_handshake(fake.events->ctx, &handshake, &peer, nullptr) ==
          KVS_E_INTERNAL);
    CHECK(reported("which peer was dialled"));
    std::string large(4097, 'x');
    handshake.remote = plugin::to_slice(large);
    CHECK(fake.events->on_handshake(fake.events->ctx, &handshake, &peer, nullptr) ==
          KVS_E_INTERNAL);
    CHECK(reported("above 4 KiB"));
  }
  SUBCASE("a stream after its end") {
    REQUIRE(t.start().ok());
    kvs_rx_stream rx{};
    kvs_stream_info i = info();
    REQUIRE(fake.events->on_stream(fake.events->ctx, &i, &rx) == KVS_OK);
    rx.abort(rx.ctx, KVS_E_IO);
    kvs_slice chunk = plugin::to_slice("late");
    CHECK(rx.write(rx.ctx, &chunk) == KVS_E_INTERNAL);
    CHECK(reported("used after its end"));
    CHECK(rx.finish(rx.ctx) == KVS_E_INTERNAL);
    CHECK(reported("used after its end"));
    CHECK(events.stream_log == "io gone ");
  }
  CHECK(events.received.empty());
}

TEST_CASE_FIXTURE(Fixture, "misuse of a transport by the host aborts") {
  Transport t = started();
  uint32_t accepted = 0;
  std::vector<TxMessage> large{
      {SharedBytes(std::string(60, 'x')), SharedBytes(std::string(41, 'x'))}};
  CHECK(aborts([&] { (void)t.send(2, KVS_LANE_LOG, large, &accepted); }));
  CHECK(aborts([&] { (void)t.send(2, KVS_LANE_COUNT, two_messages(), &accepted); }));
  CHECK(aborts([&] { (void)t.send(0, KVS_LANE_LOG, two_messages(), &accepted); }));
  CHECK(aborts([&] { (void)t.start(); }));
  CHECK(aborts([&] {
    TxStream stream = t.stream_open(2, "", 0, 1).value();
    t.close();
  }));
  CHECK(!aborts([&] { (void)t.send(2, KVS_LANE_LOG, two_messages(), &accepted); }));
}

}  // namespace kvstore::transport_test
