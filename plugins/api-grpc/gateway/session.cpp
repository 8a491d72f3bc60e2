// Reads the HTTP/1.1 requests of one connection and serves them one at a time.
#include "server/session.hpp"

#include <optional>
#include <utility>

#include <kvstore/sdk/text/base64.hpp>

#include "gateway/exchange.hpp"
#include "gateway/json.hpp"
#include "gateway/routes.hpp"
#include "h2/headers.hpp"
#include "net/body_decoder.hpp"
#include "net/transfer_timeout.hpp"
#include "net/web_access.hpp"

namespace kvstore::grpc {
namespace gateway {
namespace {

// A body of this size is accepted even at the memory limit, so that leases can still be renewed.
constexpr size_t kSmallBodyBytes = 16 << 10;

class GatewaySession final : public Session {
 public:
  explicit GatewaySession(SessionContext session)
      : session_(std::move(session)),
        options_(session_.context->options),
        web_access_(options_.allowed_origins, options_.allowed_hosts, session_.listens_on_loopback),
        writer_(session_),
        body_charge_(session_.context) {}

  size_t receive(std::string_view input, uint64_t now_ns) override;
  void send(std::string* output) override;
  void stop() override;
  State state() const override;
  uint64_t due_ns() const override { return due_ns_; }

 private:
  enum class Phase : uint8_t { kIdle, kHead, kBody, kCall, kClosing };

  // These return false if they have to wait.
  bool step(std::string_view* input, uint64_t now_ns);
  bool await_request(std::string_view* input, uint64_t now_ns);
  bool read_head(std::string_view* input, uint64_t now_ns);
  bool read_body(std::string_view* input, uint64_t now_ns);

  void check_web_page() const;
  void check_body_size(uint64_t bytes) const;
  Metadata metadata() const;
  void dispatch();
  void write_error(int http_status, const Status& status);
  void refuse(int http_status, const Status& status);
  void end_request();

  const SessionContext session_;
  const Options& options_;
  const net::WebAccess web_access_;
  ResponseWriter writer_;
  Phase phase_ = Phase::kIdle;
  uint64_t due_ns_ = net::kNever;

  net::RequestHead head_;
  size_t head_checked_ = 0;
  std::optional<net::BodyDecoder> decoder_;
  net::TransferTimeout body_timeout_;
  std::string body_;
  MemoryCharge body_charge_;
  std::optional<Exchange> exchange_;
};

size_t GatewaySession::receive(std::string_view input, uint64_t now_ns) {
  std::string_view rest = input;
  try {
    while (step(&rest, now_ns)) {
    }
  } catch (const net::HttpError& error) {
    const Code code = error.http_status == 403 ? Code::kPermissionDenied : Code::kInvalidArgument;
    refuse(error.http_status, {code, error.what()});
  } catch (const Status& status) {
    refuse(http_status_of(status.code), status);
  }
  return phase_ == Phase::kClosing ? input.size() : input.size() - rest.size();
}

bool GatewaySession::step(std::string_view* input, uint64_t now_ns) {
  switch (phase_) {
    case Phase::kIdle:
      return await_request(input, now_ns);
    case Phase::kHead:
      return read_head(input, now_ns);
    case Phase::kBody:
      return read_body(input, now_ns);
    case Phase::kCall:
      if (exchange_ && !exchange_->is_finished()) return false;
      end_request();
      return true;
    case Phase::kClosing:
      break;
  }
  return false;
}

bool GatewaySession::await_request(std::string_view* input, uint64_t now_ns) {
  if (writer_.is_full()) return false;
  while (input->starts_with("\r\n")) input->remove_prefix(2);
  if (!input->empty() && *input != "\r") {
    phase_ = Phase::kHead;
    due_ns_ = now_ns + options_.header_timeout_ms * 1'000'000;
    return true;
  }
  if (due_ns_ == net::kNever) due_ns_ = now_ns + options_.keep_alive_timeout_ms * 1'000'000;
  if (now_ns >= due_ns_) stop();
  return false;
}

bool GatewaySession::read_head(std::string_view* input, uint64_t now_ns) {
  const size_t end = net::find_head_end(*input, &head_checked_);
  if ((end == 0 ? input->size() : end) > options_.max_header_bytes) {
    throw net::HttpError(431, "header_too_large", "the header exceeds max_header_bytes");
  }
  if (end == 0) {
    if (now_ns < due_ns_) return false;
    throw net::HttpError(408, "request_timeout", "the header did not arrive in time");
  }
  head_.parse(input->substr(0, end));
  input->remove_prefix(end);
  head_checked_ = 0;
  writer_.framing = {head_.http_1_1(), head_.keep_alive(), head_.method() == net::Method::kHead,
                     web_access_.response_fields(head_.method(), head_, "GET, HEAD, POST")};
  check_web_page();
  check_body_size(head_.content_length().value_or(0));
  if (head_.expects_continue() && head_.has_body()) writer_.write_continue();
  decoder_.emplace(head_);
  body_timeout_ = net::TransferTimeout(options_.body_timeout_ms, options_.min_bytes_per_second);
  phase_ = Phase::kBody;
  return true;
}

void GatewaySession::check_web_page() const {
  if (const auto refusal = web_access_.check(head_, session_.is_encrypted)) throw *refusal;
  // This port serves no pages, so a page that has its origin got it through DNS rebinding.
  const auto origin = head_.find("Origin");
  if (origin && !web_access_.is_allowed_origin(*origin)) {
    throw Status(Code::kPermissionDenied, "the origin of this web page is not in allowed_origins");
  }
}

void GatewaySession::check_body_size(uint64_t bytes) const {
  const uint64_t limit = sdk::base64_length(options_.message_bytes_max());
  if (bytes > limit) {
    throw Status(
        Code::kResourceExhausted,
        "the body exceeds the limit of " + std::to_string(limit) + " bytes (max_request_bytes)");
  }
  if (bytes > kSmallBodyBytes && body_charge_.is_over_limit()) {
    throw Status(Code::kResourceExhausted, "etcdserver: too many requests");
  }
}

bool GatewaySession::read_body(std::string_view* input, uint64_t now_ns) {
  const size_t before = body_.size();
  decoder_->decode(input, input->size(), &body_);
  body_charge_.set(body_.size());
  check_body_size(body_.size());
  if (decoder_->at_end()) {
    phase_ = Phase::kCall;
    due_ns_ = net::kNever;
    dispatch();
    return true;
  }
  body_timeout_.on_transferred(now_ns, body_.size() - before);
  due_ns_ = body_timeout_.wait(now_ns);
  if (now_ns < due_ns_) return false;
  throw net::HttpError(408, "request_timeout", "the body did not arrive in time");
}

Metadata GatewaySession::metadata() const {
  Metadata out;
  out.requires_leader = head_.find("Grpc-Metadata-Hasleader") == "true";
  out.credential = head_.find("Authorization").value_or("");
  out.remote_address = session_.remote_address;
  out.principal = session_.principal;
  out.is_encrypted = session_.is_encrypted;
  if (const auto timeout = head_.find("Grpc-Timeout")) {
    const std::optional<uint64_t> timeout_ns = h2::parse_timeout_ns(*timeout);
    if (!timeout_ns) throw Status(Code::kInvalidArgument, "malformed Grpc-Timeout");
    out.deadline_ns = session_.context->host.now_ns() + *timeout_ns;
  }
  return out;
}

// Starts an exchange, or responds immediately.
void GatewaySession::dispatch() {
  const Method* method = find_route(*session_.router, head_.path());
  const Probe probe = find_probe(head_.path());
  const net::Method verb = head_.method();
  if (method == nullptr && probe == nullptr) {
    write_error(404,
                {Code::kNotFound, "Not Found: this port serves /v3; /api/v1 is on the HTTP port"});
  } else if (method != nullptr && verb == net::Method::kPost) {
    exchange_.emplace(session_.scheduler, &writer_).start(*method, metadata(), body_);
  } else if (probe != nullptr && (verb == net::Method::kGet || verb == net::Method::kHead)) {
    exchange_.emplace(session_.scheduler, &writer_).start(probe, metadata(), head_.query());
  } else {
    writer_.framing.fields += method != nullptr ? "Allow: POST\r\n" : "Allow: GET, HEAD\r\n";
    if (verb == net::Method::kOptions) return writer_.write(Reply());
    write_error(405, {Code::kUnimplemented, "Method Not Allowed"});
  }
}

void GatewaySession::write_error(int http_status, const Status& status) {
  writer_.write({http_status, encode_error(status)});
}

// Responds to a request that may not have been read completely, and closes the connection.
void GatewaySession::refuse(int http_status, const Status& status) {
  writer_.framing.keep_alive = false;
  write_error(http_status, status);
  end_request();
}

void GatewaySession::end_request() {
  exchange_.reset();
  std::string().swap(body_);
  body_charge_.set(0);
  phase_ = writer_.framing.keep_alive ? Phase::kIdle : Phase::kClosing;
  writer_.framing = Framing();
  due_ns_ = net::kNever;
}

void GatewaySession::send(std::string* output) {
  if (writer_.is_full()) {
    if (exchange_) exchange_->on_writable();
    session_.wake();
  }
  *output = writer_.take();
}

void GatewaySession::stop() {
  writer_.framing.keep_alive = false;
  if (phase_ == Phase::kIdle) {
    end_request();
  } else if (phase_ == Phase::kHead || phase_ == Phase::kBody) {
    refuse(503, {Code::kUnavailable, "etcdserver: server stopped"});
  }
}

Session::State GatewaySession::state() const {
  if (!writer_.is_empty() || phase_ == Phase::kBody || phase_ == Phase::kCall) return State::kBusy;
  return phase_ == Phase::kClosing ? State::kDone : State::kIdle;
}

}  // namespace
}  // namespace gateway

std::unique_ptr<Session> make_gateway_session(SessionContext context) {
  return std::make_unique<gateway::GatewaySession>(std::move(context));
}

}  // namespace kvstore::grpc
