#include "server/connection.hpp"

#include <algorithm>
#include <utility>

namespace kvstore::grpc {
namespace {

constexpr std::string_view kHttp2Preface = "PRI * HTTP/2.0";
// How long to keep reading after the last output.  Closing while the client is still sending would
// reset the connection, and the client could lose that output.
constexpr uint64_t kConnectionLingerMs = 3000;
// How often to check whether the memory that a stalled client holds is needed.
constexpr uint64_t kStalledCheckMs = 1000;

}  // namespace

Connection::Connection(ServerLoop* owner, net::Socket socket,
                       const Poco::Net::SocketAddress& client)
    : Channel(&owner->loop),
      owner_(owner),
      socket_(std::move(socket)),
      client_(client),
      buffer_charge_(&context()) {}

void Connection::on_turn(uint32_t events) {
  socket_.take_events(events);
  try {
    if (phase_ == Phase::kNew && !admit()) return close();
    if (!receive() || !serve() || !schedule()) close();
  } catch (const std::exception& error) {
    context().host.log(KVS_LEVEL_WARN,
                       std::string("closing a connection after an error: ").append(error.what()));
    close();
  }
}

void Connection::on_stop() {
  lingers_ = !is_idle_ && phase_ != Phase::kNew;
  if (session_ != nullptr) {
    session_->stop();
    on_turn(0);
  } else if (!lingers_) {
    close();
  }
}

bool Connection::evict_idle(ServerLoop* owner) {
  if (owner->idle.empty()) return false;
  Connection* const oldest = owner->idle.front();
  if (oldest->session_ != nullptr) {
    oldest->session_->stop_now();
    oldest->on_turn(0);
  }
  oldest->close();
  return true;
}

bool Connection::admit() {
  const Options& options = context().options;
  const net::Clients::Counts counts = owner_->clients->enter(client_.host().toString());
  position_ = owner_->busy.insert(owner_->busy.end(), this);
  phase_ = Phase::kDetecting;
  phase_due_ns_ = after_ms(options.header_timeout_ms);
  const uint64_t address_limit = options.max_connections_per_address;
  if (address_limit != 0 && counts.of_address > address_limit) return false;
  return counts.all <= options.max_connections || evict_idle(owner_);
}

// Reads once, so that every connection of the loop gets its turn.
bool Connection::receive() {
  if (!wants_input()) return !socket_.is_broken() && !socket_.is_half_closed();
  const net::Socket::Io io = socket_.receive(loop().scratch(), loop().now_ns());
  if (phase_ == Phase::kDetecting) detect_protocol();
  return io == net::Socket::Io::kOk || io == net::Socket::Io::kLater;
}

void Connection::detect_protocol() {
  const std::string_view start = socket_.input().substr(0, kHttp2Preface.size());
  const bool is_http2 = kHttp2Preface.starts_with(start);
  if (is_http2 && start.size() < kHttp2Preface.size()) return;
  SessionContext own = owner_->session_context;
  own.remote_address = client_.toString();
  own.principal = socket_.principal();
  own.is_encrypted = socket_.is_encrypted();
  own.wake = [this] { wake(); };
  session_ = is_http2 ? make_http2_session(std::move(own)) : make_gateway_session(std::move(own));
  phase_ = Phase::kServing;
  phase_due_ns_ = net::kNever;
}

// Runs the session, and sends once.
bool Connection::serve() {
  if (phase_ == Phase::kDetecting) return true;
  const Options& options = context().options;
  const uint64_t now_ns = loop().now_ns();
  const std::string_view input = socket_.input();
  socket_.consume(session_ != nullptr ? session_->receive(input, now_ns) : input.size());

  const bool was_blocked = socket_.unsent() != 0;
  if (session_ != nullptr && !was_blocked) {
    session_->send(socket_.output());
    socket_.send_timeout =
        net::TransferTimeout(options.send_timeout_ms, options.min_bytes_per_second);
    if (session_->state() == Session::State::kDone) {
      session_.reset();
      phase_ = Phase::kFlushing;
    }
  }
  const net::Socket::Io io = socket_.send(now_ns);
  const bool is_blocked = socket_.unsent() != 0;
  buffer_charge_.set(socket_.input().size() + (is_blocked ? socket_.output()->capacity() : 0));
  // Continue until the socket would block, or until the session has been asked for more output.
  if (io == net::Socket::Io::kOk && (was_blocked || is_blocked)) wake();
  if (phase_ == Phase::kFlushing && !is_blocked) {
    if (!lingers_) return false;
    socket_.end_sending();
    phase_ = Phase::kLingering;
    phase_due_ns_ = after_ms(kConnectionLingerMs);
  }
  return io != net::Socket::Io::kFailed;
}

// Checks the timeouts and arranges the next turn.
bool Connection::schedule() {
  const uint64_t now_ns = loop().now_ns();
  if (now_ns >= phase_due_ns_) return false;
  const bool has_calls = session_ != nullptr && session_->state() == Session::State::kBusy;
  uint64_t due_ns = session_ != nullptr ? session_->due_ns() : phase_due_ns_;
  if (socket_.unsent() != 0) {
    // A client with open calls may pause for any time, unless its memory is needed.
    const bool is_stalled = socket_.send_timeout.wait(now_ns) <= now_ns;
    const bool is_paused =
        socket_.send_timeout.has_waited(now_ns, context().options.send_timeout_ms);
    if (is_memory_short(context()) ? is_stalled || is_paused : is_stalled && !has_calls)
      return false;
    due_ns = std::min(due_ns, after_ms(kStalledCheckMs));
  }
  set_due(std::max(due_ns, now_ns + 1));
  set_idle(!has_calls && socket_.unsent() == 0);
  if (socket_.may_receive() && wants_input()) wake();
  return true;
}

void Connection::set_idle(bool is_idle) {
  std::list<Connection*>& to = is_idle ? owner_->idle : owner_->busy;
  to.splice(to.end(), is_idle_ ? owner_->idle : owner_->busy, position_);
  is_idle_ = is_idle;
}

void Connection::close() {
  if (has_left()) return;
  session_.reset();
  buffer_charge_.set(0);
  if (phase_ != Phase::kNew) {
    owner_->clients->leave(client_.host().toString(), /*streaming=*/false);
    (is_idle_ ? owner_->idle : owner_->busy).erase(position_);
  }
  leave();
  socket_.close();
}

}  // namespace kvstore::grpc
