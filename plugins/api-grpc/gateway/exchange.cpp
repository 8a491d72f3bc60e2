#include "gateway/exchange.hpp"

#include <algorithm>
#include <utility>

#include "etcd/protocol.hpp"
#include "gateway/json.hpp"

namespace kvstore::grpc::gateway {

namespace {

// Enough for a body of the default size that is full of renewals or watches.
constexpr size_t kStreamElementsMax = 1 << 17;
// Parsing costs 1 for each element, and for this many bytes.
constexpr size_t kBytesPerElement = 64;
// Then other calls get a turn.  Only a user may send a body that costs more.
constexpr size_t kCostPerTurn = 1024;

// Also counts these characters in strings, but base64 has none.
size_t count_elements(std::string_view json) {
  return static_cast<size_t>(
      std::ranges::count_if(json, [](char c) { return c == '{' || c == '[' || c == ','; }));
}

size_t cost_of(std::string_view json) {
  return count_elements(json) + json.size() / kBytesPerElement;
}

// Monitoring tools expect 401, but etcd's API reports a missing user as an invalid argument.
Status translate_probe_error(const EngineError& error) {
  if (error.status == KVS_E_UNAUTHENTICATED) return {Code::kUnauthenticated, error.message};
  return etcd::translate(error);
}

// Patroni 3.0.2 demotes its primary after an HTTP error from a keep-alive.  After a response
// without a TTL, it logs in again and takes a new lease.  A missing token is an invalid argument.
bool is_lease_refusal(const Method& method, const Status& status) {
  return method.path == "/etcdserverpb.Lease/LeaseKeepAlive" &&
         (status.code == Code::kUnauthenticated || status.code == Code::kInvalidArgument);
}

}  // namespace

// Holds what a probe uses, because its handler may outlive the exchange.
struct Exchange::HttpCall : Call {
  using Call::Call;

  Method probe{};
  Reply reply;
};

Exchange::~Exchange() {
  if (call_ != nullptr) call_->cancel();
}

void Exchange::start(const Method& method, Metadata metadata, std::string_view body) {
  unread_ = body;
  method_ = &method;
  call_ = std::make_shared<HttpCall>(scheduler_, this, std::move(metadata));
  call_->start(method);
}

void Exchange::start(Probe probe, Metadata metadata, std::string_view query) {
  call_ = std::make_shared<HttpCall>(scheduler_, this, std::move(metadata));
  call_->probe.path = "a monitoring endpoint";
  call_->probe.protocol.translate = translate_probe_error;
  call_->probe.handler = [probe, parameters = std::string(query), reply = &call_->reply](
                             Call& call) { return probe(call, parameters, reply); };
  method_ = &call_->probe;
  call_->start(*method_);
}

void Exchange::on_writable() {
  call_->wake();
}

Input Exchange::receive(Message* request) {
  if (!method_->streams_requests) {
    take_message(&unread_, request);  // an empty body is an empty request
    return Input::kMessage;
  }
  if (!std::exchange(is_counted_, true) && count_elements(unread_) > kStreamElementsMax) {
    throw Status(Code::kInvalidArgument, "the body has more than " +
                                             std::to_string(kStreamElementsMax) +
                                             " JSON elements: send it in several requests");
  }
  if (std::exchange(turn_ns_, call_->now_ns()) != call_->now_ns()) turn_cost_ = 0;
  if (turn_cost_ >= kCostPerTurn) {
    call_->wake();
    return Input::kLater;
  }
  const std::string_view before = unread_;
  if (!take_message(&unread_, request)) return Input::kEnd;
  turn_cost_ += cost_of(before.substr(0, before.size() - unread_.size()));
  return Input::kMessage;
}

bool Exchange::is_costly() const {
  // A large body is not even scanned.
  return unread_.size() > kCostPerTurn * kBytesPerElement || cost_of(unread_) > kCostPerTurn;
}

void Exchange::respond(Reply reply) {
  reply.headers = fields_;
  session_->respond(reply);
}

void Exchange::send_line(std::string_view line) {
  if (!session_->is_streaming()) respond({.more_bytes = std::nullopt});
  session_->send_piece(line);
}

void Exchange::send(const Message& response) {
  if (method_->streams_responses) {
    send_line(R"({"result":)" + encode_message(response) + "}\n");
  } else {
    call_->reply.body = encode_message(response);
  }
}

Stream::Encoder Exchange::slow_encoder() const {
  return encode_message;
}

void Exchange::send_encoded(std::string response) {
  call_->reply.body = std::move(response);
}

void Exchange::send_piece(std::string head, std::string piece, uint64_t rest_bytes) {
  if (!head.empty()) piece = head + piece;  // insert() could double the capacity
  if (session_->is_streaming()) return session_->send_piece(piece);
  if (rest_bytes == 0) return send_encoded(std::move(piece));
  respond({.body = std::move(piece), .more_bytes = rest_bytes});
}

void Exchange::finish(const Status& status) {
  if (session_->is_streaming() && !method_->streams_responses)
    return session_->end_response(/*is_complete=*/status.code == Code::kOk);
  const auto encode = method_->streams_responses ? encode_stream_error : encode_error;
  if (session_->is_streaming() ||
      (call_->context().options.lease_refusals_in_body && is_lease_refusal(*method_, status))) {
    if (status.code != Code::kOk) send_line(encode(status));
    session_->end_response();
  } else if (status.code != Code::kOk) {
    respond({http_status_of(status.code), encode(status)});
  } else {
    respond(std::exchange(call_->reply, {}));
  }
}

}  // namespace kvstore::grpc::gateway
