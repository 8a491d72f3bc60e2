// Goal: a bulk stream flows at the receiver's pace, and either arrives intact or fails on both
// sides.
// Method: senders and receivers that are slow, refuse, fail, abort or stop.
#include <algorithm>
#include <thread>
#include <utility>

#include <kvstore/sdk/slice.hpp>

#include "transport/cases.hpp"
#include "transport/node.hpp"

namespace kvstore::check::transport {
namespace {

constexpr uint32_t kLongMs = 1000 * kWaitLimit.count();
constexpr size_t kChunkBytesMax = (1 << 20) + (64 << 10);

kvs_status try_stream(Node& from, kvs_node_id to, const std::string& header = "header") {
  const kvs_slice slice = sdk::slice(header);
  kvs_tx_stream* handle = nullptr;
  const kvs_status status =
      from.api.stream_open(from.raw(), to, &slice, 0, kLongMs, &handle, nullptr);
  if (status == KVS_OK) from.api.stream_abort(handle);
  KIT_REQUIRE(status == KVS_OK || handle == nullptr, "stream_open() failed and changed *out");
  return status;
}

// An outgoing stream.  The destructor aborts it unless it has ended.
class Stream {
 public:
  Stream(Node& from, const Node& to, const std::string& header = "header", uint64_t total = 0)
      : api_(from.api) {
    const kvs_slice slice = sdk::slice(header);
    expect_call("stream_open()", KVS_OK, api_.stream_open, from.raw(), to.id(), &slice, total,
                kLongMs, &handle_);
    KIT_REQUIRE(!to.streams().empty(), "stream_open() returned before the peer's on_stream() ran");
    sink = to.streams().back();
  }
  ~Stream() { abort(); }

  kvs_status write(const std::string& chunk, uint32_t timeout_ms = kLongMs) {
    const kvs_slice slice = sdk::slice(chunk);
    return api_.stream_write(handle_, &slice, timeout_ms, nullptr);
  }
  // Returns the first failure, or OK after 64 MiB.  A transport may buffer some chunks.
  kvs_status write_until_failure(uint32_t timeout_ms = kLongMs) {
    const std::string chunk(1 << 20, 'x');
    kvs_status status = KVS_OK;
    for (int i = 0; i < 64 && status == KVS_OK; ++i) status = write(chunk, timeout_ms);
    return status;
  }
  kvs_status finish() {
    return api_.stream_finish(std::exchange(handle_, nullptr), kLongMs, nullptr);
  }
  void abort() {
    if (handle_ != nullptr) api_.stream_abort(std::exchange(handle_, nullptr));
  }
  void await_aborted() const {
    await("a call of the receiver's abort()", [&] { return sink->aborted + sink->finished != 0; });
    KIT_REQUIRE(sink->finished == 0, "the receiver's finish() was called for an incomplete stream");
  }

  std::shared_ptr<Received> sink;  // the receiver's side

 private:
  const kvs_transport_api& api_;
  kvs_tx_stream* handle_ = nullptr;
};

// A pair whose node 2 blocks in the write() of incoming streams while `blocked` is set.
struct BlockedPair {
  explicit BlockedPair(Context& c) : pair(c) {
    pair.b.accept_stream = [this](Received& sink) {
      sink.on_write = [this](const std::string&) -> kvs_status {
        entered = true;
        while (blocked) sleep_ms(1);
        return KVS_OK;
      };
      return KVS_OK;
    };
  }
  void await_entered() const {
    await("a call of the receiver's write()", [&] { return entered.load(); });
  }
  std::atomic<bool> blocked{true}, entered{false};
  Pair pair;
};

void fail_writes(Node& receiver) {
  receiver.accept_stream = [](Received& sink) {
    sink.on_write = [&sink](const std::string&) {
      return sink.bytes == 0 ? KVS_OK : KVS_E_CONFLICT;
    };
    return KVS_OK;
  };
}

void arrives_intact(Context& c) {
  Pair pair(c);
  std::string header("meta\0data", 9);
  header.resize(4096, 'h');
  const size_t sizes[] = {1, 0, 100, 4096, 1 << 20, kChunkBytesMax, 77};
  uint64_t total = 0, checksum = 0;
  for (const size_t size : sizes) total += size;
  Stream stream(pair.a, pair.b, header, total);
  for (const size_t size : sizes) {
    std::string chunk(size, '\0');
    for (size_t i = 0; i < size; ++i) chunk[i] = static_cast<char>(i + size);
    for (const char byte : chunk) checksum = checksum * 31 + static_cast<unsigned char>(byte);
    expect_ok("stream_write() of " + show(size) + " bytes", stream.write(chunk));
  }
  expect_ok("stream_finish()", stream.finish());
  const Received& sink = *stream.sink;
  expect_equal("kvs_stream_info.header", sink.header, header);
  expect_equal("kvs_stream_info.from", sink.from, 1);
  expect_equal("kvs_stream_info.total_bytes", sink.total, total);
  expect_equal("the number of bytes received", sink.bytes.load(), total);
  KIT_REQUIRE(sink.checksum == checksum, "the bytes received differ from those written");
  KIT_REQUIRE(sink.finished == 1, "stream_finish() returned OK before the receiver's finish() did");
}

void slow_receiver(Context& c) {
  Pair pair(c);
  const uint64_t chunk_bytes = 256 << 10, total = 64 << 20;
  pair.b.accept_stream = [&](Received& sink) {
    sink.on_write = [&](const std::string&) -> kvs_status {
      if ((sink.bytes / chunk_bytes) % 32 == 0) sleep_ms(5);
      return KVS_OK;
    };
    return KVS_OK;
  };
  Stream stream(pair.a, pair.b, "header", total);
  const std::string chunk(chunk_bytes, 'c');
  for (uint64_t written = chunk_bytes; written <= total; written += chunk_bytes) {
    expect_ok("stream_write()", stream.write(chunk));
    const uint64_t ahead = written - stream.sink->bytes;
    KIT_REQUIRE(ahead <= 4 << 20, "the sender was " + show(ahead) + " bytes ahead of the receiver");
  }
  expect_ok("stream_finish()", stream.finish());
  expect_equal("the number of bytes received", stream.sink->bytes.load(), total);
}

void lanes_continue(Context& c) {
  BlockedPair p(c);
  Stream stream(p.pair.a, p.pair.b);
  std::thread writer([&] { expect_ok("stream_write()", stream.write(std::string(1 << 20, 'x'))); });
  p.await_entered();
  const Step step("while the receiver of a stream was blocked");
  for (uint32_t lane = 0; lane < KVS_LANE_COUNT; ++lane) p.pair.a.deliver(p.pair.b, lane, "x");
  p.blocked = false;
  writer.join();
  expect_ok("stream_finish()", stream.finish());
}

void host_refuses(Context& c) {
  Pair pair(c);
  pair.b.accept_stream = [](Received&) { return KVS_E_NO_SPACE; };
  const Step step("after on_stream() returned NO_SPACE");
  expect_status("stream_open()", try_stream(pair.a, 2), KVS_E_NO_SPACE);
}

void write_fails(Context& c) {
  Pair pair(c);
  fail_writes(pair.b);
  Stream stream(pair.a, pair.b);
  const Step step("after the receiver's write() returned CONFLICT");
  expect_status("stream_write()", stream.write_until_failure(), KVS_E_CONFLICT);
  stream.abort();
  stream.await_aborted();
}

void finish_fails(Context& c) {
  Pair pair(c);
  pair.b.accept_stream = [](Received& sink) {
    sink.on_finish = [] { return KVS_E_CORRUPT; };
    return KVS_OK;
  };
  Stream stream(pair.a, pair.b);
  expect_ok("stream_write()", stream.write("x"));
  const Step step("after the receiver's finish() returned CORRUPT");
  expect_status("stream_finish()", stream.finish(), KVS_E_CORRUPT);
}

void sender_aborts(Context& c) {
  Pair pair(c);
  Stream stream(pair.a, pair.b);
  expect_ok("stream_write()", stream.write("x"));
  stream.abort();
  stream.await_aborted();
}

void abort_reason(Context& c) {
  Pair pair(c);
  Stream stream(pair.a, pair.b);
  stream.abort();
  stream.await_aborted();
  expect_equal("`why` of the receiver's abort()", status_name(stream.sink->why), "CANCELLED");
}

void write_times_out(Context& c) {
  BlockedPair p(c);
  Stream stream(p.pair.a, p.pair.b);
  const Step step("with a blocked receiver and a timeout of 50 ms");
  {
    const Watchdog watchdog("stream_write() to return");
    expect_status("stream_write() of up to 64 MiB", stream.write_until_failure(50), KVS_E_TIMEOUT);
  }
  stream.abort();
  KIT_REQUIRE(!p.entered || stream.sink->aborted == 0,
              "the receiver's abort() was called while its write() was running");
  p.blocked = false;
  stream.await_aborted();
}

void failure_is_final(Context& c) {
  BlockedPair p(c);
  {
    Stream stream(p.pair.a, p.pair.b);
    expect_status("stream_write() to a blocked receiver", stream.write_until_failure(50),
                  KVS_E_TIMEOUT);
    expect_status("stream_write() after a TIMEOUT", stream.write("more"), KVS_E_TIMEOUT);
    p.blocked = false;
  }
  Pair pair(c);
  fail_writes(pair.b);
  Stream stream(pair.a, pair.b);
  stream.write_until_failure();
  KIT_REQUIRE(stream.write("more") != KVS_OK, "stream_write() returned OK after a failure");
  KIT_REQUIRE(stream.finish() != KVS_OK, "stream_finish() returned OK after a failure");
  stream.await_aborted();
}

void sender_stops(Context& c) {
  BlockedPair p(c);
  Stream stream(p.pair.a, p.pair.b), idle(p.pair.a, p.pair.b);
  std::thread writer([&] {
    expect_status("stream_write() during stop()", stream.write_until_failure(), KVS_E_CLOSED);
    p.blocked = false;
  });
  p.await_entered();
  p.pair.a.stop();
  writer.join();
  expect_status("stream_finish() after stop()", idle.finish(), KVS_E_CLOSED);
  stream.abort();
  stream.await_aborted();
}

void receiver_stops(Context& c) {
  Pair pair(c);
  Stream stream(pair.a, pair.b);
  expect_ok("stream_write()", stream.write("x"));
  pair.b.stop();
  KIT_REQUIRE(stream.sink->aborted == 1, "stop() returned before it aborted an incoming stream");
  KIT_REQUIRE(stream.write_until_failure() != KVS_OK,
              "stream_write() accepted 64 MiB for a peer that had stopped");
}

void stream_unreachable(Context& c) {
  Node a(c, {.id = 1});
  expect_status("stream_open() to an unknown peer", try_stream(a, 9), KVS_E_UNREACHABLE);
  a.set_peer(2, kUnreachableAddress);
  expect_status("stream_open() to a peer that is not listening", try_stream(a, 2),
                KVS_E_UNREACHABLE);
}

void oversized_header(Context& c) {
  allow_host_bug();
  Pair pair(c);
  expect_status("stream_open() with a header of 4,097 bytes",
                try_stream(pair.a, 2, std::string(4097, 'h')), KVS_E_INVALID);
}

// Returns the status of stream_open() to a peer that rejects every handshake.
kvs_status stream_to_rejecting_peer(Context& c) {
  Node a(c, {.id = 1}), b(c, {.id = 2}, false);
  b.validator = [](const kvs_handshake&, std::string*) -> kvs_status { return KVS_E_INCOMPATIBLE; };
  b.start();
  a.set_peer(b);
  const kvs_status status = try_stream(a, 2);
  KIT_REQUIRE(b.streams().empty(), "on_stream() was called although the handshake was rejected");
  return status;
}

void needs_handshake(Context& c) {
  KIT_REQUIRE(stream_to_rejecting_peer(c) != KVS_OK,
              "stream_open() returned OK although the handshake was rejected");
}

void reports_rejection(Context& c) {
  expect_status("stream_open() to a peer that rejects the handshake with INCOMPATIBLE",
                stream_to_rejecting_peer(c), KVS_E_INCOMPATIBLE);
}

void both_directions(Context& c) {
  Pair pair(c);
  const auto run = [](Node& from, Node& to) {
    Stream stream(from, to);
    for (int i = 0; i < 50; ++i)
      expect_ok("stream_write()", stream.write(std::string(100'000, 'b')));
    expect_ok("stream_finish()", stream.finish());
    expect_equal("the number of bytes received", stream.sink->bytes.load(), 5'000'000);
  };
  std::thread back([&] { run(pair.b, pair.a); });
  run(pair.a, pair.b);
  back.join();
}

}  // namespace

void add_stream_cases(Suite& suite) {
  suite.add({
      {"stream-arrives-intact", "The header, the total and every byte of a stream arrive.", kMust,
       kTransport, arrives_intact},
      {"stream-slow-receiver", "The sender is never more than 4 MiB ahead of a slow receiver.",
       kMust, kTransport, slow_receiver},
      {"stream-does-not-block-lanes", "Messages flow while the receiver of a stream is blocked.",
       kMust, kTransport, lanes_continue},
      {"stream-refused-by-host", "stream_open() returns the status with which the peer refused.",
       kMust, kTransport, host_refuses},
      {"stream-write-fails", "If the receiver's write() fails, the sender gets its status.", kMust,
       kTransport, write_fails},
      {"stream-finish-fails", "If the receiver's finish() fails, the sender gets its status.",
       kMust, kTransport, finish_fails},
      {"stream-abort", "stream_abort() leads to one call of the receiver's abort().", kMust,
       kTransport, sender_aborts},
      {"stream-abort-is-cancelled", "The receiver of an aborted stream is told CANCELLED.", kShould,
       kTransport, abort_reason},
      {"stream-write-times-out", "Writing to a blocked receiver ends with TIMEOUT.", kMust,
       kTransport, write_times_out},
      {"stream-failure-is-final", "After a failed write, further writes and the finish fail too.",
       kShould, kTransport, failure_is_final},
      {"stream-sender-stops", "stop() fails outgoing streams with CLOSED, even in a blocked write.",
       kMust, kTransport, sender_stops},
      {"stream-receiver-stops", "stop() aborts incoming streams before it returns.", kMust,
       kTransport, receiver_stops},
      {"stream-to-unreachable-peer", "stream_open() to an unknown or absent peer is UNREACHABLE.",
       kMust, kTransport, stream_unreachable},
      {"stream-header-above-limit", "stream_open() refuses a header above 4 KiB with INVALID.",
       kShould, kTransport, oversized_header},
      {"stream-needs-handshake", "No stream reaches a host that rejects the handshake.", kMust,
       kTransport, needs_handshake},
      {"stream-reports-rejection", "stream_open() returns the status of a rejected handshake.",
       kShould, kTransport, reports_rejection},
      {"stream-both-directions", "Streams run in both directions at the same time.", kMust,
       kTransport, both_directions},
  });
}

}  // namespace kvstore::check::transport
