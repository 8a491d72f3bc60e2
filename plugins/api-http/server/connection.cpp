#include "server/connection.hpp"

#include <algorithm>
#include <utility>

#include <sys/epoll.h>

namespace kvstore::http {
namespace {

constexpr int kEvictionTries = 16;
constexpr int kPiecesAtOnce = 4;
// Pipelined requests are handled until this many response bytes are unsent.
constexpr size_t kAheadBytes = 64 << 10;
// Larger bodies are slow to parse, so their handlers run on the work pool.
constexpr size_t kLoopBodyBytes = 64 << 10;
constexpr size_t kBodyPieceBytes = 256 << 10;
// How long to keep reading after the last response. Closing while the client is still sending would
// reset the connection, and the client could lose the response.
constexpr uint64_t kLingerMs = 3000;
// Send timeout for responses that no concurrency limit applies to.
constexpr uint64_t kUnlimitedSendMs = 2000;
constexpr int kClientGoneStatus = 400;

// CLOSED: the client may send the request again, to another node or later.
ApiError server_stops(kvs_status status = KVS_E_CLOSED) {
  return error_from_status(status, "the server is shutting down");
}

ApiError too_late(const char* what) {
  ApiError error(408, "request_timeout", std::string(what) + " did not arrive in time");
  error.retryable = true;
  error.close = true;
  return error;
}

ApiError client_gone() {
  ApiError error(kClientGoneStatus, "client_gone",
                 "the connection broke before the body was complete");
  error.close = true;
  return error;
}

ApiError too_many(const char* option, uint64_t limit) {
  ApiError error(503, "busy",
                 "more than " + std::to_string(limit) + " connections (" + option + ")");
  error.retryable = true;
  error.retry_after_s = 1;
  return error;
}

}  // namespace

Connection::Connection(ServerLoop* owner, net::Socket socket,
                       const Poco::Net::SocketAddress& client)
    : Channel(&owner->loop),
      owner_(owner),
      socket_(std::move(socket)),
      address_(client.host().toString()),
      address_and_port_(client.toString()) {}

// ---- admission and eviction

bool Connection::enter() {
  entered_ = true;
  position_ = owner_->busy.insert(owner_->busy.end(), this);
  const net::Clients::Counts counts = owner_->clients->enter(address_);
  const uint64_t limit = config().max_connections_per_address;
  if (limit != 0 && counts.of_address > limit) {
    reject_immediately(too_many("max_connections_per_address", limit));
  } else if (counts.all > config().max_connections && !evict_idle(owner_)) {
    reject_immediately(too_many("max_connections", config().max_connections));
  } else {
    set_idle(true);
    head_due_ns_ = loop().now_ns() + config().header_timeout_ms * kNsPerMs;
  }
  return !has_left();
}

bool Connection::evict_idle(ServerLoop* owner) {
  for (int tries = 0; tries < kEvictionTries && !owner->idle.empty(); ++tries) {
    Connection* const oldest = owner->idle.front();
    // If its next request has arrived meanwhile, it is served instead.
    oldest->on_turn(EPOLLIN);
    if (!owner->idle.empty() && owner->idle.front() == oldest) oldest->end();
    if (oldest->has_left()) return true;
  }
  return false;
}

// Sends the error if that is possible without waiting, and closes the connection.
void Connection::reject_immediately(const ApiError& error) {
  socket_.output()->append(refusal_text(error));
  static_cast<void>(socket_.send(loop().now_ns()));
  socket_.end_sending();
  // Closing a socket that has unread input would reset the connection.
  static_cast<void>(socket_.receive(loop().scratch(), loop().now_ns()));
  end();
}

void Connection::set_idle(bool idle) {
  std::list<Connection*>& to = idle ? owner_->idle : owner_->busy;
  to.splice(to.end(), idle_ ? owner_->idle : owner_->busy, position_);
  idle_ = idle;
}

void Connection::end() {
  if (has_left()) return;
  if (call_) count_call();
  stream_.reset();
  if (source_ != nullptr) std::exchange(source_, nullptr)->close();
  if (exchange_ != nullptr) std::exchange(exchange_, nullptr)->cancel();
  if (entered_) {
    owner_->clients->leave(address_, streaming_);
    (idle_ ? owner_->idle : owner_->busy).erase(position_);
  }
  leave();
  socket_.close();
}

// ---- event handling

void Connection::on_turn(uint32_t events) {
  socket_.take_events(events);
  received_ = 0;
  pieces_ = 0;
  try {
    if (!entered_ && !enter()) return;
    do {
      while (!has_left() && (step() || transfer())) {
      }
    } while (!has_left() && !wait());
  } catch (const std::exception& e) {
    owner_->service->host().log(
        KVS_LEVEL_WARN, std::string("closing a connection after an error: ").append(e.what()));
    end();
  }
}

// Advances the state machine without socket I/O. Returns false if it made no progress.
bool Connection::step() {
  switch (state_) {
    case State::kHead:
      return read_head();
    case State::kBody:
      return read_body();
    case State::kCall:
      return follow_call();
    case State::kSource:
      return follow_source();
    case State::kStream:
      return follow_stream();
    case State::kResponse:
      if (socket_.unsent() >= kAheadBytes) return false;
      finish_call();
      return true;
    case State::kSkip:
      return skip_body();
    case State::kLinger:
      socket_.consume(socket_.input().size());
      return false;
    case State::kLast:
      if (socket_.unsent() == 0) end();
      return false;
  }
  return false;
}

// Sends and receives. Returns false if it made no progress.
bool Connection::transfer() {
  const net::Socket::Io sent = socket_.send(loop().now_ns());
  if (sent == net::Socket::Io::kFailed) {
    end();
    return false;
  }
  if (sent == net::Socket::Io::kOk && socket_.unsent() == 0 && state_ == State::kLinger) {
    socket_.end_sending();
  }
  return receive() || sent == net::Socket::Io::kOk;
}

bool Connection::wants_input() const {
  switch (state_) {
    case State::kCall:
      return call_->body_wanted;
    case State::kHead:
    case State::kBody:
    case State::kSkip:
    case State::kLinger:
      return true;
    default:
      return false;
  }
}

bool Connection::receive() {
  if (!socket_.may_receive() || !wants_input()) return false;
  if (received_ >= net::EventLoop::kReceiveBytes) {
    wake();
    return false;
  }
  const size_t before = socket_.input().size();
  switch (socket_.receive(loop().scratch(), loop().now_ns())) {
    case net::Socket::Io::kOk:
      received_ += socket_.input().size() - before;
      return true;
    case net::Socket::Io::kLater:
      return false;
    case net::Socket::Io::kEnd:
      return input_ended();
    case net::Socket::Io::kFailed:
      break;
  }
  end();
  return false;
}

// The client has stopped sending, but may still be reading.
bool Connection::input_ended() {
  if (state_ == State::kBody) {
    respond(error_response(client_gone()));
  } else if (state_ == State::kCall) {
    call_->body_wanted = false;
    exchange_->deliver_body({}, false, client_gone());
  } else {
    state_ = State::kLast;
  }
  return true;
}

// Returns true if the connection should be closed even though no transfer has failed.
bool Connection::is_over() {
  if (state_ == State::kCall && socket_.is_broken()) {
    call_->status = kClientGoneStatus;
    call_->error_code = "client_gone";
    return true;
  }
  if (state_ == State::kSource) return socket_.is_broken();
  if (state_ == State::kStream) return socket_.is_broken() || socket_.is_half_closed();
  return state_ == State::kLinger && stopping_ && socket_.unsent() == 0 && !socket_.may_receive();
}

// Sets the timer for the next turn. Returns false if the client has already timed out.
bool Connection::wait() {
  const uint64_t now_ns = loop().now_ns();
  if (is_over()) {
    end();
    return true;
  }
  uint64_t due_ns = net::kNever;
  if (socket_.unsent() != 0) {
    due_ns = socket_.send_timeout.wait(now_ns);
  } else if (state_ == State::kHead) {
    due_ns = head_due_ns_;
  } else if (state_ == State::kStream) {
    due_ns = std::max(stream_due_ns_, now_ns + 1);
  }
  if (state_ != State::kHead && wants_input()) {
    due_ns = std::min(due_ns, socket_.receive_timeout.wait(now_ns));
  }
  if (due_ns <= now_ns) {
    handle_client_timeout(now_ns);
    return false;
  }
  set_due(due_ns);
  return true;
}

void Connection::handle_client_timeout(uint64_t now_ns) {
  if (socket_.unsent() != 0 && socket_.send_timeout.wait(now_ns) <= now_ns) return end();
  switch (state_) {
    case State::kHead:
      return head_begun_ ? refuse(too_late("the header")) : end();
    case State::kBody:
      return respond(error_response(too_late("the body")));
    case State::kCall:
      call_->body_wanted = false;
      return exchange_->deliver_body({}, false, too_late("the body"));
    case State::kSkip:
      return linger();
    default:
      return end();
  }
}

void Connection::on_stop() {
  stopping_ = true;
  if (state_ == State::kHead && head_begun_) {
    refuse(server_stops());
  } else if (state_ == State::kBody) {
    respond(error_response(server_stops()));
  } else if (state_ == State::kCall) {
    call_->body_wanted = false;
    exchange_->respond(server_stops(call_->may_write ? KVS_E_INDETERMINATE : KVS_E_CLOSED));
  } else if (state_ == State::kHead || state_ == State::kSkip) {
    state_ = State::kLast;
  }
  on_turn(0);
}

// ---- requests

bool Connection::read_head() {
  while (head_checked_ == 0 && socket_.input().starts_with("\r\n")) socket_.consume(2);
  if (socket_.input().empty()) return false;
  if (!std::exchange(head_begun_, true)) {
    head_due_ns_ = loop().now_ns() + config().header_timeout_ms * kNsPerMs;
  }
  try {
    const size_t end = net::find_head_end(socket_.input(), &head_checked_);
    if ((end == 0 ? socket_.input().size() : end) > config().max_header_bytes) {
      throw net::HttpError(431, "header_too_large",
                           "the header exceeds the limit of " +
                               std::to_string(config().max_header_bytes) +
                               " bytes (max_header_bytes)");
    }
    if (end == 0) return false;
    head_.parse(socket_.input().substr(0, end));
    socket_.consume(end);
  } catch (const net::HttpError& e) {
    refuse(framing_error(e));
    return true;
  }
  head_begun_ = false;
  head_checked_ = 0;
  start_call();
  return true;
}

void Connection::start_call() {
  set_idle(false);
  Call& call = call_.emplace(head_, address_and_port_);
  call.request.principal = socket_.principal();
  call.request.is_encrypted = socket_.is_encrypted();
  socket_.receive_timeout =
      net::TransferTimeout(config().body_timeout_ms, config().min_bytes_per_second);
  set_send_timeout(true);
  state_ = State::kBody;
  call.admission = owner_->service->admit(&call.request);
  if (call.admission.response) return respond(std::move(*call.admission.response));
  if (!call.admission.awaits_user) return;
  state_ = State::kCall;
  exchange_ = std::make_shared<CallExchange>(shared_from_this(), owner_->pool);
  owner_->service->check_user(call.request, exchange_->handle());
  exchange_->resume();
}

bool Connection::read_body() {
  try {
    if (!call_->collect_body(&socket_)) return false;
  } catch (const ApiError& e) {
    respond(error_response(e));
    return true;
  }
  start_handler();
  return true;
}

void Connection::start_handler() {
  Request& request = call_->request;
  request.body = call_->text;
  request.body_complete = call_->body.at_end();
  call_->may_write =
      request.body_complete && request.method != Method::kGet && request.method != Method::kHead;
  state_ = State::kCall;
  exchange_ = std::make_shared<CallExchange>(shared_from_this(), owner_->pool);
  if (request.body_complete && request.body.size() <= kLoopBodyBytes) {
    run_handler(exchange_->handle());
  } else {
    // The exchange holds back the response until this task returns, so the request stays valid.
    exchange_->post([this, self = shared_from_this(), handle = exchange_->handle()]() mutable {
      run_handler(std::exchange(handle, nullptr));
    });
  }
  exchange_->resume();
}

void Connection::run_handler(const ExchangePtr& exchange) {
  owner_->service->handle(call_->admission, call_->request, exchange);
  std::string().swap(call_->text);
}

bool Connection::follow_call() {
  switch (exchange_->next()) {
    case CallExchange::Next::kNothing:
      return false;
    case CallExchange::Next::kBody:
      return deliver_body();
    case CallExchange::Next::kResponse:
      break;
  }
  Response response = std::exchange(exchange_, nullptr)->take_response();
  if (std::exchange(call_->admission.awaits_user, false) && response.status == 200) {
    state_ = State::kBody;
  } else {
    respond(std::move(response));
  }
  return true;
}

bool Connection::deliver_body() {
  std::string piece;
  std::optional<ApiError> error;
  try {
    call_->read_body(&socket_, kBodyPieceBytes, &piece);
  } catch (const ApiError& e) {
    error = e;
  }
  const bool end = call_->body.at_end();
  call_->body_wanted = piece.empty() && !end && !error;
  if (call_->body_wanted) return false;
  call_->may_write = end;
  exchange_->deliver_body(std::move(piece), end, std::move(error));
  return true;
}

bool Connection::skip_body() {
  std::string discarded;
  try {
    call_->read_body(&socket_, kBodyPieceBytes, &discarded);
  } catch (const ApiError&) {
    linger();
    return true;
  }
  if (!call_->body.at_end()) return false;
  finish_call();
  return true;
}

// ---- responses

void Connection::describe(Response* response, ResponseContext* context) const {
  context->node = owner_->service->node_name();
  context->cluster = owner_->service->cluster_id();
  context->term = owner_->service->newest_term(response->term);
  response->revision = owner_->service->newest_revision(response->revision);
  if (response->status == 401) context->term = response->revision = 0;
}

void Connection::set_send_timeout(bool limited) {
  const uint64_t timeout_ms = config().send_timeout_ms;
  socket_.send_timeout = net::TransferTimeout(
      limited ? timeout_ms : std::min(timeout_ms, kUnlimitedSendMs), config().min_bytes_per_second);
}

// Responds to input that could not be parsed as a request.
void Connection::refuse(const ApiError& error) {
  Service::Admission none;
  none.started_ns = owner_->service->host().now_ns();
  Response response = error_response(error);
  ResponseContext context;
  context.keep_alive = false;
  describe(&response, &context);
  append_response(response, context, socket_.output());
  owner_->service->count(none, error.http_status, error.code);
  set_send_timeout(false);
  linger();
}

void Connection::respond(Response response) {
  Call& call = *call_;
  const Service::Admission& admission = call.admission;
  // A refused client must not keep its slot by delaying its body or by not reading the response.
  if (response.status >= 400) call.admission.permit.release();
  owner_->service->bound_response(call.request, &call.admission, &response);
  set_send_timeout(!admission.response && admission.route->route_class != RouteClass::kProbe);
  call.describe_response(config(), /*may_keep_alive=*/!stopping_ && !response.close);
  ResponseContext& context = call.context;
  describe(&response, &context);
  call.status = response.status;
  call.error_code = response.error_code;
  if (response.stream != nullptr && !context.head_only) {
    if (!response.deferred) {
      context.keep_alive = false;
      append_response(response, context, socket_.output());
      count_call();
    }
    call.status = 0;
    stream_ = std::move(response.stream);
    stream_->start([self = shared_from_this()] { self->wake(); });
    owner_->clients->set_streaming(streaming_ = true);
    state_ = State::kStream;
  } else if (response.source != nullptr && !context.head_only) {
    if (is_open_ended(response) && !context.http_1_1) context.keep_alive = false;
    source_ = std::make_shared<SourceReader>(std::move(response), context, owner_->pool);
    source_->fetch(shared_from_this());
    state_ = State::kSource;
  } else {
    append_response(response, context, socket_.output());
    state_ = State::kResponse;
  }
}

bool Connection::follow_source() {
  if (socket_.unsent() != 0 || !source_->is_ready()) return false;
  std::string* const out = socket_.output();
  *out = source_->take();
  if (source_->has_failed()) {
    // Closing the connection is the only remaining way to signal an incomplete body.
    call_->context.keep_alive = false;
  } else if (!source_->at_end()) {
    if (out->empty()) source_->fetch(shared_from_this());
    return !out->empty();
  }
  source_.reset();
  state_ = State::kResponse;
  return true;
}

bool Connection::follow_stream() {
  if (socket_.unsent() != 0) return false;
  if (++pieces_ > kPiecesAtOnce) {
    wake();
    return false;
  }
  Call& call = *call_;
  StreamPiece piece = stream_->take(loop().now_ns());
  stream_due_ns_ = piece.due_ns;
  // Restart the send timeout for each piece. A client that stops reading is disconnected.
  set_send_timeout(true);
  if (piece.response) {
    Response& response = *piece.response;
    if (response.close) call.context.keep_alive = false;
    call.context.term = owner_->service->newest_term(response.term);
    call.status = response.status;
    call.error_code = response.error_code;
    append_response(response, call.context, socket_.output());
  } else {
    append_piece(piece.text, call.context, socket_.output());
    if (piece.end) append_end(call.context, socket_.output());
  }
  const bool nothing = socket_.unsent() == 0;
  if (!piece.end && !(stopping_ && nothing)) return !nothing;
  if (!piece.response) call.context.keep_alive = false;
  stream_.reset();
  owner_->clients->set_streaming(streaming_ = false);
  state_ = State::kResponse;
  return true;
}

void Connection::count_call() {
  const int status = std::exchange(call_->status, 0);
  if (status != 0) owner_->service->count(call_->admission, status, call_->error_code);
}

void Connection::finish_call() {
  count_call();
  const bool at_end = call_->body.at_end();
  if (!call_->context.keep_alive || stopping_) {
    call_.reset();
    if (!at_end) return linger();
    state_ = State::kLast;
  } else if (!at_end) {
    state_ = State::kSkip;
  } else {
    call_.reset();
    head_due_ns_ = loop().now_ns() + config().keep_alive_timeout_ms * kNsPerMs;
    state_ = State::kHead;
    set_idle(true);
  }
}

void Connection::linger() {
  call_.reset();
  state_ = State::kLinger;
  set_idle(true);
  socket_.receive_timeout = net::TransferTimeout(kLingerMs, UINT64_MAX);
  if (socket_.unsent() == 0) socket_.end_sending();
}

}  // namespace kvstore::http
