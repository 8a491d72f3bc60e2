#include "exchange.hpp"

#include <algorithm>
#include <utility>

#include <kvstore/sdk/site.hpp>

#include "api/cursor.hpp"
#include "service.hpp"

namespace kvstore::http {
namespace {

constexpr size_t kParsedOnLoopBytesMax = 64 << 10;
constexpr size_t kBodyPieceBytes = 256 << 10;
constexpr size_t kSourcePieceBytes = 1 << 20;

ApiError body_too_large(uint64_t limit) {
  return ApiError(413, "too_large",
                  "the body exceeds the limit of " + std::to_string(limit) + " bytes");
}

}  // namespace

Exchange::Exchange(Service* service, net::HttpSession* session)
    : Call(service->scheduler(session->context().loop_index)),
      service_(*service),
      session_(*session),
      head_(session->head()),
      remote_address_(session->context().remote_address),
      principal_(session->context().principal),
      request_(*head_),
      source_charge_(service) {
  request_.path = head_->path();
  request_.query = head_->query();
  request_.remote_address = remote_address_;
  request_.principal = principal_;
  request_.is_encrypted = session->context().is_encrypted;
  request_.body_complete = false;
  request_.content_length = head_->content_length();
}

Task<> Exchange::serve() {
  std::optional<EngineError> rate_limited;
  try {
    admission_ = service_.admit(&request_);
    if (admission_.response) co_return respond(std::move(*admission_.response));
    if (admission_.awaits_user) {
      // Opening a reader requires a user but no permission, and a stale one needs no leader.
      const kvs_call caller = make_call(service_, request_, Params("", {}));
      co_await api::read_revision(*this, caller, sdk::read_options(KVS_READ_STALE));
      check_active();
    }
    const Route& route = *admission_.route;
    check_body_length();
    body_.reserve(std::min(request_.content_length.value_or(0), route.body_bytes_max));
    // Read one extra byte to detect a body that exceeds the limit.
    session_.read_body(&body_, route.body_bytes_max + (route.streams_body ? 0 : 1));
    for (; session_.is_reading_body(); check_active()) co_await sleep();
    if (body_.size() > route.body_bytes_max) throw body_too_large(route.body_bytes_max);
    request_.body = body_;
    request_.body_complete = session_.is_body_complete();

    co_await route.handler(service_, request_, *this);
    if (is_cancelled()) co_return;
    if (!session_.has_responded()) throw std::logic_error("the handler did not respond");
    if (session_.is_streaming()) session_.end_response();
  } catch (EngineError& error) {
    explain(request_.keyspace, request_.group, &error);
    if (error.is_rate_limited()) {
      rate_limited = error;
    } else {
      fail(api::error_of(error));
    }
  } catch (const ApiError& error) {
    fail(may_have_written() ? error_after_write(error) : error);
  } catch (const std::exception& error) {
    service_.host.log(
        KVS_LEVEL_ERROR,
        std::string("internal error while handling a request: ").append(error.what()));
    const ApiError internal = error_from_status(KVS_E_INTERNAL, error.what());
    fail(may_have_written() ? error_after_write(internal) : internal);
  }
  if (rate_limited) {
    co_await delay_refusal(rate_limited->retry_after_ms);
    fail(api::error_of(*rate_limited));
  }
  // The body no longer counts against a limit, but a slow reader keeps this object alive.
  request_.body = {};
  std::string().swap(body_);
  std::string().swap(next_piece_);
}

void Exchange::check_active() const {
  if (is_cancelled()) throw EngineError(KVS_E_CANCELLED, "the client has left");
}

// ---- The body

void Exchange::check_body_length() const {
  const Route& route = *admission_.route;
  if (route.body_bytes_max == 0) {
    if (head_->has_body()) throw bad_request("this request must not have a body");
    return;
  }
  if (!head_->content_length() && !head_->chunked()) {
    ApiError error(411, "length_required", "Content-Length or chunked encoding is required");
    error.close = true;
    throw error;
  }
  if (head_->content_length().value_or(0) > route.body_bytes_max && !route.streams_body) {
    throw body_too_large(route.body_bytes_max);
  }
}

Task<> Exchange::parse(std::function<void()> fn) {
  if (body_.size() <= kParsedOnLoopBytesMax) co_return fn();
  co_await run_blocking(*this, fn);
  check_active();
}

// One piece arrives while the handler works on the other.
Task<> Exchange::read_more() {
  check_active();
  session_.read_body(&next_piece_, kBodyPieceBytes);
  for (; next_piece_.empty() && session_.is_reading_body(); check_active())
    co_await sleep_in(request_.keyspace, request_.group);
  body_ = std::exchange(next_piece_, {});
  request_.body = body_;
  request_.body_complete = session_.is_body_complete();
  session_.read_body(&next_piece_, kBodyPieceBytes);
}

bool Exchange::may_write() const {
  return request_.body_complete && head_->getMethod() != "GET" && head_->getMethod() != "HEAD";
}

// ---- The response

// The workers can be faster than this thread, so a page counts from the moment that it exists.
Task<> Exchange::respond_with_page(kvs_call call, kvs_read_options options, bool has_cursor,
                                   std::function<Response(const sdk::Reader&)> build) {
  Response response;
  Permit room;
  const auto list = [&, client = admission_.client](const sdk::Reader& reader) {
    Response built = build(reader);
    room = service_.reserve_bytes(built.body.size(), client);
    response = std::move(built);
    response.revision = reader.revision();
    response.term = reader.term();
  };
  Task<> page = api::await_page(
      api::read(*this, call, options, std::ref(list), api::ReadCost::kScan), has_cursor);
  co_await page;
  room.release();
  respond(std::move(response));
}

void Exchange::respond(Response response) {
  if (is_cancelled() || session_.has_responded()) return;
  service_.bound_response(request_, &admission_, &response);
  send(std::move(response));
}

Permit Exchange::reserve_response(uint64_t bytes) const {
  return service_.reserve_bytes(bytes, admission_.client);
}

bool Exchange::begin_response(Response response) {
  check_active();
  service_.bound_response(request_, &admission_, &response);
  if (response.more_bytes == 0u || head_->getMethod() == "HEAD") {
    send(std::move(response));
  } else {
    unsent_ = std::move(response);
    if (admission_.body.is_held()) source_charge_.set(kSourcePieceBytes);
  }
  return unsent_.has_value();
}

void Exchange::send(Response response) {
  // A refused client must not keep its slot by delaying its body or by not reading the response.
  if (response.status >= 400) admission_.permit.release();
  status_ = response.status;
  error_code_ = response.error_code;
  // The keyspace may have appeared since the refusal.  The empty name is always missing.
  const std::string_view keyspace =
      request_.group == KeyspaceState::kMissing ? std::string_view() : request_.keyspace;
  const std::string site =
      sdk::site_of(service_.engine.table(), keyspace, error_code_ == "wrong_cluster");
  if (!site.empty()) response.headers.add("X-Kvstore-Site", site);
  service_.send(admission_, response, &session_);
  if (is_watch_) count();  // its duration says nothing about the server
}

Task<> Exchange::writable() {
  for (check_active(); session_.is_full(); check_active())
    co_await sleep_in(request_.keyspace, request_.group);
}

void Exchange::write(std::string_view piece) {
  check_active();
  if (unsent_) send(*std::exchange(unsent_, std::nullopt));
  session_.send_piece(piece);
}

Task<> Exchange::write_from(std::function<void(std::string*)> produce) {
  co_await writable();
  std::string piece;
  const auto fill = [&] { produce(&piece); };
  co_await run_blocking(*this, fill);
  write(piece);
}

void Exchange::begin_watch() {
  check_active();
  is_watch_ = true;
  status_ = 0;  // its client may leave
  session_.allow_endless_response();
  session_.context().wake();
}

void Exchange::fail(const ApiError& error) {
  if (is_cancelled()) return;
  // A long poll that the server's stop interrupts ends like a stream.
  if (session_.is_streaming() || is_watch_) return session_.end_response(/*is_complete=*/false);
  respond(error_response(error));
}

void Exchange::refuse(const ApiError& error) {
  respond(error_response(error));
  cancel();
}

void Exchange::count_part(std::string_view route, const Response& part) {
  if (is_cancelled()) return;
  has_counted_parts_ = true;
  service_.count_part(admission_, route, part);
}

void Exchange::count() {
  if (has_counted_parts_) return;
  if (status_ != 0) service_.count(admission_, std::exchange(status_, 0), error_code_);
}

void Exchange::end() {
  count();
  admission_.permit.release();
  admission_.body.release();
  source_charge_.set(0);
  cancel();
}

}  // namespace kvstore::http
