// The decoders of api-grpc, and both of its sessions without sockets or an engine.
#include <etcd/kv.pb.h>
#include <etcd/lease.pb.h>

#include "h2/headers.hpp"
#include "h2/message.hpp"
#include "service.hpp"
#include "support/quiet_host.hpp"
#include "target.hpp"

namespace kvstore::fuzz {
namespace {

using namespace std::string_literals;
using etcdserverpb::TxnRequest;

constexpr const char* kUnaryPath = "/etcdserverpb.KV/Txn";
constexpr const char* kStreamPath = "/etcdserverpb.Lease/LeaseKeepAlive";

TxnRequest sample_txn() {
  TxnRequest txn;
  txn.add_compare()->set_key("key");
  txn.add_success()->mutable_request_put()->set_value("value");
  txn.add_failure()->mutable_request_txn()->add_success()->mutable_request_range()->set_limit(300);
  return txn;
}

// The estimate covers the memory that libprotobuf really uses, and accepts what libprotobuf writes.
void run_grpc_message(Bytes input) {
  TxnRequest txn;
  const size_t empty_bytes = txn.SpaceUsedLong();
  const bool is_valid = txn.ParseFromArray(input.data(), static_cast<int>(input.size()));
  try {
    const uint64_t estimate = grpc::h2::estimate_decoded_bytes(input, *txn.GetDescriptor());
    if (!is_valid) return;
    KVS_ASSERT(txn.SpaceUsedLong() <= empty_bytes + 2 * estimate);
  } catch (const grpc::Status& status) {
    KVS_ASSERT(!status.message.empty());
    if (!is_valid || status.code == grpc::Code::kResourceExhausted) return;
  }
  txn.DiscardUnknownFields();  // they may be groups
  std::string framed;
  grpc::h2::append_message(txn, txn.ByteSizeLong(), &framed);
  const Bytes encoded = Bytes(framed).substr(grpc::h2::kPrefixBytes);
  KVS_ASSERT(grpc::h2::message_length(framed) == encoded.size());
  KVS_ASSERT(grpc::h2::estimate_decoded_bytes(encoded, *txn.GetDescriptor()) >= encoded.size());
}

void seed_grpc_message(Seeds* out) {
  out->push_back(sample_txn().SerializeAsString());
}

void run_grpc_header(Bytes input) {
  KVS_ASSERT(grpc::h2::parse_timeout_ns(input).value_or(0) < UINT64_MAX / 2);
  const std::string text = grpc::h2::encode_status_message(input);
  KVS_ASSERT(text.size() <= 3 * input.size() && !text.starts_with(' ') && !text.ends_with(' '));
  for (const char c : text) KVS_ASSERT(c >= ' ' && c <= '~');
}

void seed_grpc_header(Seeds* out) {
  out->insert(out->end(), {"250m", "99999999H", " 100% caf\xc3\xa9\n "});
}

// Waits once, so that a reset can arrive while the handler is running.
grpc::Task<> echo_once(grpc::Call& call, const TxnRequest& request, TxnRequest* response) {
  call.wake();
  co_await call.wait();
  *response = request;
}

grpc::Task<> echo_all(grpc::Call& call) {
  etcdserverpb::LeaseKeepAliveRequest request;
  while (true) {
    const bool received = co_await call.receive(&request);
    if (!received) co_return;
    call.send(request);
    co_await call.writable();
  }
}

grpc::Router echo_router() {
  const auto translate = [](const grpc::EngineError& error) {
    return grpc::Status(grpc::Code::kUnknown, error.message);
  };
  grpc::Router router;
  router.add({translate, nullptr}, kUnaryPath, echo_once);
  router.add({translate, nullptr}, kStreamPath, echo_all);
  return router;
}

// Passes the input to a session and returns its output.  The first bytes choose the size of the
// pieces, the speed of the clock, the turn at which the server stops, and how often the client
// reads.
std::string converse(net::Session* session, api::Scheduler* scheduler, Bytes input) {
  const size_t piece_bytes = 1 + take_choice(&input, 256);
  const uint64_t turn_ns = take_choice(&input, 4) * uint64_t{2'000'000'000};
  const unsigned stop_turn = take_choice(&input, 256);
  const unsigned read_period = 1 + take_choice(&input, 4);
  const size_t turns = input.size() / piece_bytes + 8;
  std::string pending, output;
  for (size_t turn = 1; turn <= turns && session->state() != net::Session::State::kDone; ++turn) {
    pending.append(input.substr(0, piece_bytes));
    input.remove_prefix(std::min(input.size(), piece_bytes));
    if (turn == stop_turn) session->stop();
    const size_t used = session->receive(pending, 1 + turn * turn_ns);
    KVS_ASSERT(used <= pending.size());
    pending.erase(0, used);
    if (turn % read_period != 0) continue;
    scheduler->on_turn(0);
    std::string piece;
    net::TransferTimeout timeout;
    session->send(&piece, &timeout);
    output += piece;
  }
  return output;
}

// After the connection has closed, every handler returns and all memory is released.
std::string run_session(decltype(grpc::make_http2_session) make_session, Bytes input) {
  static const grpc::Router router = echo_router();
  static const grpc::Options options = grpc::parse_options({}, sdk::kDefaultLimits);
  static kvs_engine no_engine{};
  no_engine.get_extension = [](void*, const char*) noexcept -> const void* { return nullptr; };
  const api::Setup setup{
      sdk::Host(test::quiet_host()), sdk::Engine(&no_engine), "fuzz", "node-x", {{"0.0.0.0", 0}}};
  static grpc::Service context(setup, options, router);
  static net::EventLoop loop(setup.host, "fuzz");  // not started: converse() runs the scheduler
  if (context.nodes.empty()) context.add_loop(&loop);
  auto session = make_session({&context, 0, "client:1", "", false, [] {}});
  std::string output = converse(session.get(), context.scheduler(0), input);
  session.reset();
  while (context.scheduler(0)->has_calls()) context.scheduler(0)->on_turn(0);
  context.scheduler(0)->on_turn(0);  // releases calls that were woken after they ended
  KVS_ASSERT(context.memory_bytes == 0);
  return output;
}

// The output consists of whole frames.
void run_grpc_session(Bytes input) {
  const std::string output = run_session(grpc::make_http2_session, input);
  for (Bytes rest = output; !rest.empty();) {
    KVS_ASSERT(rest.size() >= 9);
    size_t length = 0;
    for (const char byte : rest.substr(0, 3)) length = length << 8 | static_cast<uint8_t>(byte);
    KVS_ASSERT(rest.size() >= 9 + length);
    rest.remove_prefix(9 + length);
  }
}

// The payload must be shorter than 256 bytes.
std::string http2_frame(char type, char flags, char stream, const std::string& payload) {
  return std::string{0, 0, static_cast<char>(payload.size()), type, flags, 0, 0, 0, stream} +
         payload;
}

std::string header_block(const std::string& path) {
  const auto field = [](const std::string& name, const std::string& value) {
    return "\0"s + static_cast<char>(name.size()) + name + static_cast<char>(value.size()) + value;
  };
  return "\x83\x86"s + field(":authority", "h") + field(":path", path) +
         field("content-type", "application/grpc") + field("grpc-timeout", "999999H");
}

void seed_grpc_session(Seeds* out) {
  constexpr char kData = 0, kHeaders = 1, kReset = 3, kSettings = 4, kPing = 6, kWindow = 8,
                 kContinuation = 9, kEndStream = 1, kEndHeaders = 4;
  const TxnRequest txn = sample_txn();
  std::string message;
  grpc::h2::append_message(txn, txn.ByteSizeLong(), &message);
  const std::string unary = http2_frame(kHeaders, kEndHeaders, 1, header_block(kUnaryPath)) +
                            http2_frame(kData, kEndStream, 1, message);
  const std::string stream = http2_frame(kHeaders, 0, 3, "") +
                             http2_frame(kContinuation, kEndHeaders, 3, header_block(kStreamPath)) +
                             http2_frame(kData, 0, 3, message + message);
  for (const std::string& choices : {"\xff\0\0\0"s, "\x08\0\0\3"s, "\x40\1\5\0"s}) {
    const std::string start =
        choices + "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + http2_frame(kSettings, 0, 0, "");
    out->push_back(start + unary + stream + http2_frame(kData, kEndStream, 3, ""));
    out->push_back(start + unary + http2_frame(kReset, 0, 1, "\0\0\0\x08"s) + stream);
    out->push_back(start + http2_frame(kSettings, 0, 0, "\0\4\0\0\0\1"s) + stream +
                   http2_frame(kPing, 0, 0, "12345678") + http2_frame(kWindow, 0, 3, "\0\0\0\7"s));
  }
}

void run_gateway_session(Bytes input) {
  // Only POST is routed to the echo handlers.  The other requests would need an engine.
  if (input.find("GET") != Bytes::npos || input.find("HEAD") != Bytes::npos) return;
  const std::string output = run_session(grpc::make_gateway_session, input);
  KVS_ASSERT(output.empty() || output.starts_with("HTTP/1.1 "));
}

void seed_gateway_session(Seeds* out) {
  const std::string body = R"({"success":[{"request_put":{"key":"aw==","lease":"7"}}]})";
  const std::string unary =
      "POST /v3/kv/txn HTTP/1.1\r\nHost: h\r\nContent-Length: " + std::to_string(body.size()) +
      "\r\n\r\n" + body;
  out->push_back("\xff\0\0\0"s + unary + unary);
  out->push_back(
      "\x08\0\0\1"s +
      "POST /v3/lease/keepalive HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n"
      "10\r\n{\"ID\":1}{\"ID\":2}\r\n0\r\n\r\n");
}

constexpr Target kGrpcTargets[] = {
    {"grpc_message", run_grpc_message, seed_grpc_message},
    {"grpc_header", run_grpc_header, seed_grpc_header},
    {"grpc_session", run_grpc_session, seed_grpc_session, 5'000},
    {"gateway_session", run_gateway_session, seed_gateway_session, 3'000},
};

}  // namespace

std::span<const Target> grpc_targets() {
  return kGrpcTargets;
}

}  // namespace kvstore::fuzz
