#include "net/connection.hpp"

#include <algorithm>
#include <utility>

#include <sys/socket.h>

namespace kvstore::net {
namespace {

constexpr int kEvictionTries = 16;
// How long to keep reading after the last output.  Closing while the client is still sending would
// reset the connection, and the client could lose that output.
constexpr uint64_t kConnectionLingerMs = 3000;
// How often to check whether a stalled client has left, or holds memory that is needed.
constexpr uint64_t kStalledCheckMs = 500;
// While memory is short, a client that reads nothing for this long is disconnected.
constexpr uint64_t kStalledMsMax = 1000;

}  // namespace

Connection::Connection(ServerLoop* owner, Socket socket, const Poco::Net::SocketAddress& client)
    : Channel(&owner->loop),
      owner_(owner),
      socket_(std::move(socket)),
      client_(client),
      buffer_charge_(owner->service) {}

void Connection::on_turn(uint32_t events) {
  socket_.take_events(events);
  try {
    if (phase_ == Phase::kNew && !admit()) return close();
    if ((events & kBroken) != 0 || !receive() || !serve() || !schedule()) close();
  } catch (const std::exception& error) {
    service().host.log(KVS_LEVEL_WARN,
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
  for (int tries = 0; tries < kEvictionTries && !owner->idle.empty(); ++tries) {
    Connection* const oldest = owner->idle.front();
    const auto keeps_alive = oldest->shared_from_this();
    // If its next request has arrived meanwhile, it is served instead.
    oldest->on_turn(kReadable);
    if (!owner->idle.empty() && owner->idle.front() == oldest) {
      if (oldest->session_ != nullptr) {
        oldest->session_->stop_now();
        oldest->on_turn(0);
      }
      oldest->close();
    }
    if (oldest->has_left()) return true;
  }
  return false;
}

bool Connection::admit() {
  const ServerOptions& limits = service().limits;
  const Clients::Counts counts = owner_->clients->enter(client_.host().toString());
  position_ = owner_->busy.insert(owner_->busy.end(), this);
  phase_ = Phase::kDetecting;
  phase_due_ns_ = after_ms(limits.header_timeout_ms);
  const uint64_t address_limit = limits.max_connections_per_address;
  if (address_limit != 0 && counts.of_address > address_limit) {
    return reject("max_connections_per_address", address_limit);
  }
  if (counts.all > limits.max_connections && !evict_idle(owner_)) {
    return reject("max_connections", limits.max_connections);
  }
  wait_for(kBroken);
  return true;
}

// Tells the client why, if that is possible without waiting.
bool Connection::reject(const char* option, uint64_t limit) {
  *socket_.output() = service().refusal(option, limit);
  if (socket_.send(loop().now_ns()) != Socket::Io::kOk) return false;
  socket_.end_sending();
  // Closing a socket that has unread input would reset the connection.
  socket_.receive(loop().scratch());
  return false;
}

// Reads once, so that every connection of the loop gets its turn.
bool Connection::receive() {
  if (!wants_input()) return true;
  const Socket::Io io = socket_.receive(loop().scratch());
  if (io == Socket::Io::kOk && phase_ == Phase::kDetecting) open_session();
  has_input_ended_ = io == Socket::Io::kEnd;
  if (has_input_ended_ && session_ != nullptr) session_->end_input();
  return io != Socket::Io::kFailed;
}

void Connection::open_session() {
  session_ = service().open_session(socket_.input(), {&service(), owner_->index, client_.toString(),
                                                      std::string(socket_.principal()),
                                                      socket_.is_encrypted(), [this] { wake(); }});
  if (session_ == nullptr) return;
  phase_ = Phase::kServing;
  phase_due_ns_ = kNever;
}

// Runs the session, and sends once.
bool Connection::serve() {
  if (phase_ == Phase::kDetecting) return true;
  const uint64_t now_ns = loop().now_ns();
  const std::string_view input = socket_.input();
  socket_.consume(session_ != nullptr ? session_->receive(input, now_ns) : input.size());

  const bool was_blocked = socket_.unsent() != 0;
  if (session_ != nullptr && !was_blocked) {
    session_->send(socket_.output(), &socket_.send_timeout);
    if (session_->state() == Session::State::kDone) {
      lingers_ = lingers_ && session_->expects_input();
      session_.reset();
      phase_ = Phase::kFlushing;
    }
  }
  const Socket::Io io = socket_.send(now_ns);
  if (io == Socket::Io::kOk) set_idle(false);  // it is the most recently active now
  const bool is_blocked = socket_.unsent() != 0;
  buffer_charge_.set(socket_.input().size() +
                     (is_blocked ? socket_.output()->capacity() + 2 * kKernelUnsentBytes : 0));
  // Continue until the socket would block, or until the session has been asked for more output.
  if (io == Socket::Io::kOk && (was_blocked || is_blocked)) wake();
  if (phase_ == Phase::kFlushing && !is_blocked) {
    if (!lingers_) return false;
    socket_.end_sending();
    phase_ = Phase::kLingering;
    phase_due_ns_ = after_ms(kConnectionLingerMs);
  }
  return io != Socket::Io::kFailed;
}

// Checks the timeouts and arranges the next turn.
bool Connection::schedule() {
  const uint64_t now_ns = loop().now_ns();
  const bool outlives_input =
      session_ != nullptr ? session_->outlives_input() : phase_ == Phase::kFlushing;
  if (now_ns >= phase_due_ns_ || (has_input_ended_ && !outlives_input)) return false;
  uint64_t due_ns = session_ != nullptr ? session_->due_ns() : phase_due_ns_;
  if (!outlives_input && !wants_input()) {
    // Asio reports the end of the input only after all that precedes it has been read.
    if (socket_.is_half_closed()) return false;
    due_ns = std::min(due_ns, after_ms(kStalledCheckMs));
  }
  if (socket_.unsent() != 0 && is_send_late(&due_ns)) {
    // The kernel would otherwise keep its part of the output for minutes.
    constexpr linger kReset{.l_onoff = 1, .l_linger = 0};
    ::setsockopt(fd(), SOL_SOCKET, SO_LINGER, &kReset, sizeof kReset);
    return false;
  }
  set_due(due_ns);

  const Session::State state = session_ != nullptr ? session_->state() : Session::State::kIdle;
  set_idle(state == Session::State::kIdle && socket_.unsent() == 0);
  if (is_watching_ != (state == Session::State::kWatching)) {
    is_watching_ = !is_watching_;
    owner_->clients->set_streaming(is_watching_);
  }
  if (socket_.awaits_writable()) wait_for(kWritable);
  if (wants_input()) socket_.may_receive() ? wake() : wait_for(kReadable);
  return true;
}

// Returns true if the client has not read its output in time.  Otherwise lowers `due_ns`.
bool Connection::is_send_late(uint64_t* due_ns) {
  const uint64_t now_ns = loop().now_ns();
  const uint64_t limit_ns = socket_.send_timeout.wait(now_ns);
  const bool is_stalled = limit_ns <= now_ns;
  *due_ns = std::min({*due_ns, after_ms(kStalledCheckMs), is_stalled ? kNever : limit_ns});
  if (is_memory_short(service()))
    return is_stalled || socket_.send_timeout.has_waited(now_ns, kStalledMsMax);
  return is_stalled && (session_ == nullptr || !session_->lets_client_pause());
}

void Connection::set_idle(bool is_idle) {
  if (is_idle == is_idle_) return;
  std::list<Connection*>& to = is_idle ? owner_->idle : owner_->busy;
  to.splice(to.end(), is_idle_ ? owner_->idle : owner_->busy, position_);
  is_idle_ = is_idle;
}

void Connection::close() {
  if (has_left()) return;
  session_.reset();
  buffer_charge_.set(0);
  if (phase_ != Phase::kNew) {
    owner_->clients->leave(client_.host().toString(), is_watching_);
    (is_idle_ ? owner_->idle : owner_->busy).erase(position_);
  }
  leave();
  socket_.close();
}

}  // namespace kvstore::net
