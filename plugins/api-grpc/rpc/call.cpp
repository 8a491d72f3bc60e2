#include "rpc/call.hpp"

#include <algorithm>

#include <kvstore/sdk/text/auth_scheme.hpp>

#include "rpc/engine.hpp"
#include "rpc/request_metrics.hpp"

namespace kvstore::grpc {
namespace {

// A call may always use this much, so that large responses cannot block small ones.
constexpr uint64_t kGuaranteedBytes = 16 << 10;
// Takes about two milliseconds as JSON.
constexpr uint64_t kEncodedOnLoopBytesMax = 256 << 10;
// All other credentials reach the engine unchanged.
constexpr std::string_view kSessionTokenPrefix = "kvs1_";

Status deadline_exceeded() {
  return {Code::kDeadlineExceeded, "context deadline exceeded"};
}

}  // namespace

// A coroutine that frees itself.
struct Call::Detached {
  struct promise_type {
    promise_type() = default;
    Detached get_return_object() { return {}; }
    std::suspend_never initial_suspend() noexcept { return {}; }
    std::suspend_never final_suspend() noexcept { return {}; }
    void return_void() {}
    void unhandled_exception() { std::terminate(); }
  };
};

struct Call::Sleep : std::suspend_always {
  void await_suspend(std::coroutine_handle<> sleeper) const { call->sleeper_ = sleeper; }
  Call* call;
};

Call::Detached Call::run(std::shared_ptr<Call> self, const Method& method) {
  ++self->scheduler_->calls_;
  const uint64_t started_ns = self->now_ns();
  Status status;
  try {
    self->check_running();
    if (method.protocol.admit != nullptr) co_await method.protocol.admit(*self);
    if (self->stream().is_costly()) co_await authenticate_client(*self);
    co_await method.handler(*self);
  } catch (const Status& error) {
    status = error;
  } catch (EngineError& error) {
    add_access_code(*self, &error);
    status = method.protocol.translate(error);
  } catch (const std::exception& error) {
    status = Status(Code::kInternal, "internal error in " + method.path + ": " + error.what());
    self->context().host.log(KVS_LEVEL_ERROR, status.message);
  }
  // The engine reports a deadline as a timeout, after which clients would retry.
  const bool has_timed_out = status.code == Code::kUnavailable || status.code == Code::kUnknown;
  if (has_timed_out && self->is_past_deadline()) status = deadline_exceeded();
  self->context().metrics->count(&method, status.code);
  self->context().metrics->observe(method, self->now_ns() - started_ns);
  self->release_memory();
  --self->scheduler_->calls_;
  if (!self->is_cancelled_.exchange(true)) self->stream_->finish(status);
}

void Call::start(const Method& method) {
  std::string& text = metadata_.credential;
  const std::string_view token = sdk::after_scheme(text, "bearer").value_or(text);
  if (method.protocol.extends_sessions && token.starts_with(kSessionTokenPrefix)) {
    text = "Session " + std::string(token);
  } else if (sdk::after_scheme(text, "session")) {
    text = "invalid";  // the scheme would extend the token; see VERBS.md
  }
  run(shared_from_this(), method);
}

void Call::cancel() {
  if (!is_cancelled_.exchange(true)) wake();
}

void Call::wake() {
  if (!is_posted_.exchange(true)) scheduler_->post(shared_from_this());
}

void Call::on_wake() {
  is_posted_.store(false);
  was_woken_ = true;
  if (sleeper_) std::exchange(sleeper_, nullptr).resume();
}

Stream& Call::stream() const {
  if (is_cancelled_) throw Status(Code::kCancelled, "context canceled");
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
  if (scheduler_->is_stopping_) throw EngineError(KVS_E_CLOSED, "the server is shutting down");
}

Task<> Call::wait(uint64_t until_ns) {
  check_running();
  if (!was_woken_) {
    until_ns = std::min(until_ns, metadata_.deadline_ns);
    scheduler_->add_waiter(until_ns, this);
    const Sleep sleep{{}, this};
    co_await sleep;
    scheduler_->waiters_.erase({until_ns, this});
    check_running();
  }
  was_woken_ = false;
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
    if (!is_cancelled_) encoded = encoder(response);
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

void Call::release_memory() {
  if (reserved_bytes_ != 0) context().memory_bytes -= reserved_bytes_.exchange(0);
}

}  // namespace kvstore::grpc
