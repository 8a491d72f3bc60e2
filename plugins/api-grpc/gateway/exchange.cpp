#include "gateway/exchange.hpp"

#include <utility>

#include "etcd/protocol.hpp"
#include "gateway/json.hpp"

namespace kvstore::grpc::gateway {

namespace {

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
  // For a method that takes a single request, an empty body is an empty request.
  const bool found = take_message(&unread_, request);
  return found || !method_->streams_requests ? Input::kMessage : Input::kEnd;
}

void Exchange::send(const Message& response) {
  if (method_->streams_responses) {
    writer_->write_line(R"({"result":)" + encode_message(response) + "}\n");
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

void Exchange::finish(const Status& status) {
  is_finished_ = true;
  const auto encode = method_->streams_responses ? encode_stream_error : encode_error;
  if (writer_->is_streaming() ||
      (call_->context().options.lease_refusals_in_body && is_lease_refusal(*method_, status))) {
    if (status.code != Code::kOk) writer_->write_line(encode(status));
    writer_->end_stream();
  } else if (status.code != Code::kOk) {
    writer_->write({http_status_of(status.code), encode(status)});
  } else {
    writer_->write(std::exchange(call_->reply, {}));
  }
}

}  // namespace kvstore::grpc::gateway
