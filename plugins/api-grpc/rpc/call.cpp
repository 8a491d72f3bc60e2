#include "rpc/call.hpp"

#include <algorithm>

#include <kvstore/sdk/auth_code.hpp>
#include <kvstore/sdk/text/auth_scheme.hpp>

#include "rpc/engine.hpp"
#include "rpc/etcd_metrics.hpp"
#include "rpc/request_metrics.hpp"

namespace kvstore::grpc {
namespace {

// A call may always use this much, so that large responses cannot block small ones.
constexpr uint64_t kGuaranteedBytes = 16 << 10;
// A piece of a response gets this fraction of the spare memory, within these bounds.
constexpr uint64_t kPiecesPerSpareMemory = 128;
constexpr uint64_t kPieceBytesMin = 4 << 10, kPieceBytesMax = 8 << 20;
// Takes about two milliseconds as JSON.
constexpr uint64_t kEncodedOnLoopBytesMax = 256 << 10;
// All other credentials reach the engine unchanged.
constexpr std::string_view kSessionTokenPrefix = "kvs1_";

Status deadline_exceeded() {
  return {Code::kDeadlineExceeded, "context deadline exceeded"};
}

}  // namespace

Task<> Call::serve() {
  const Method& method = *method_;
  const uint64_t started_ns = now_ns();
  EtcdMetrics* const etcd_metrics = context().etcd_metrics;
  if (etcd_metrics != nullptr) etcd_metrics->on_started(method);
  Status status;
  try {
    check_running();
    if (method.protocol.admit != nullptr) co_await method.protocol.admit(*this);
    if (stream().is_costly()) co_await authenticate_client(*this);
    co_await method.handler(*this);
  } catch (const Status& error) {
    status = error;
  } catch (EngineError& error) {
    add_code(&error);
    status = method.protocol.translate(error);
  } catch (const std::exception& error) {
    status = Status(Code::kInternal, "internal error in " + method.path + ": " + error.what());
    context().host.log(KVS_LEVEL_ERROR, status.message);
  }
  if (retry_after_ms_ != 0) co_await delay_refusal(retry_after_ms_);
  // The engine reports a deadline as a timeout, after which clients would retry.
  const bool has_timed_out = status.code == Code::kUnavailable || status.code == Code::kUnknown;
  if (has_timed_out && is_past_deadline()) status = deadline_exceeded();
  context().metrics->count(&method, status.code);
  context().metrics->observe(method, now_ns() - started_ns);
  if (etcd_metrics != nullptr) etcd_metrics->on_handled(method, status.code, now_ns() - started_ns);
  release_memory();
  if (!is_cancelled()) stream_->finish(status);
}

void Call::fail_early(const Status& status) {
  if (is_cancelled()) return;
  stream_->finish(status);
  cancel();
}

void Call::add_code(EngineError* error) {
  explain(context().keyspaces.own(), keyspace_->group, error);
  if (error->is_rate_limited()) retry_after_ms_ = error->retry_after_ms;
  if (error->status == KVS_E_UNAUTHENTICATED && error->code.empty())
    error->code = sdk::unauthenticated_code(engine_call(*this));
}

void Call::note_transaction(const kvs_result& result) noexcept {
  raise_to(&keyspace_->written_revision, result.revision);
  raise_to(&keyspace_->term, result.at.term);
}

void Call::start(const Method& method) {
  std::string& text = metadata_.credential;
  const std::string_view token = sdk::after_scheme(text, "bearer").value_or(text);
  if (method.protocol.extends_sessions && token.starts_with(kSessionTokenPrefix)) {
    text = "Session " + std::string(token);
  } else if (sdk::after_scheme(text, "session")) {
    text = "invalid";  // the scheme would extend the token; see VERBS.md
  }
  method_ = &method;
  api::Call::start();
}

Stream& Call::stream() const {
  if (is_cancelled()) throw Status(Code::kCancelled, "context canceled");
  return *stream_;
}

bool Call::is_past_deadline() const {
  return metadata_.deadline_ns != net::kNever && context().host.now_ns() >= metadata_.deadline_ns;
}

void Call::check_active() const {
  stream();
  if (is_past_deadline()) throw deadline_exceeded();
}

void Call::check_running() const {
  check_active();
  if (is_stopping()) throw EngineError(KVS_E_CLOSED, "the server is shutting down");
}

Task<> Call::pause(uint64_t until_ns) {
  until_ns = std::min(until_ns, metadata_.deadline_ns);
  return can_send() ? sleep(until_ns)
                    : sleep_in(context().keyspaces.own(), keyspace_->group, until_ns);
}

Task<> Call::wait(uint64_t until_ns) {
  check_running();
  co_await pause(until_ns);
  check_running();
}

Task<bool> Call::receive(Message* request) {
  while (true) {
    const Input input = try_receive(request);
    if (input != Input::kLater) co_return input == Input::kMessage;
    co_await wait();
  }
}

Task<> Call::receive_one(Message* request) {
  const bool received = co_await receive(request);
  if (!received) throw Status(Code::kInternal, "the call has no request message");
}

Task<> Call::writable() {
  while (!can_send()) co_await wait();
}

Task<> Call::send_one(const Message& response) {
  const Stream::Encoder encoder = stream().slow_encoder();
  if (encoder == nullptr || reserved_bytes_ <= kEncodedOnLoopBytesMax) {
    send(response);
    co_return;
  }
  std::string encoded;
  const auto encode = [&] {
    if (!is_cancelled()) encoded = encoder(response);
  };
  co_await run_blocking(*this, encode);
  stream().send_encoded(std::move(encoded));
}

void Call::reserve_memory(uint64_t bytes) {
  const uint64_t own = reserved_bytes_ += bytes;
  const uint64_t all = context().memory_bytes += bytes;
  if (own > kGuaranteedBytes && all > context().options.max_memory_bytes) {
    throw EngineError(KVS_E_BUSY, "not enough memory for the response (max_memory_bytes)");
  }
}

// Pieces fill up to three quarters of the memory, and those of one connection about one quarter.
// h2::Account therefore still admits its other calls.
uint64_t Call::piece_bytes() const {
  const uint64_t limit = context().options.max_memory_bytes / 4 * 3;
  const uint64_t spare = limit - std::min(limit, context().memory_bytes + 2 * connection_bytes());
  return std::clamp(spare / kPiecesPerSpareMemory, kPieceBytesMin, kPieceBytesMax);
}

void Call::release_memory() {
  if (reserved_bytes_ != 0) context().memory_bytes -= reserved_bytes_.exchange(0);
}

}  // namespace kvstore::grpc
