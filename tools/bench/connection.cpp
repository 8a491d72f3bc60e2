#include "connection.hpp"

#include <cerrno>
#include <utility>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/uio.h>

namespace kvstore::bench {
namespace {

constexpr size_t kTlsRecordBytes = 16 << 10;

}  // namespace

Connection::Outcome Connection::connect() {
  untried_ = server_.addresses.size();
  return try_addresses();
}

Connection::Outcome Connection::try_addresses() {
  while (untried_ > 0) {
    --untried_;
    state_ = State::kConnecting;
    if (begin_connect()) return Outcome::kNothing;
    close();
  }
  return Outcome::kConnectFailed;
}

bool Connection::begin_connect() {
  const sdk::SocketAddress& address = server_.addresses[address_];
  fd_ = sdk::Fd(::socket(address.storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (fd_.get() < 0) return false;
  const int one = 1;
  ::setsockopt(fd_.get(), IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
  if (::connect(fd_.get(), address.get(), address.bytes) != 0 && errno != EINPROGRESS) return false;
  epoll_event event{};
  event.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET;
  event.data.u32 = tag_;
  return ::epoll_ctl(epoll_fd_, EPOLL_CTL_ADD, fd_.get(), &event) == 0;
}

Connection::Outcome Connection::finish_connect() {
  int error = 0;
  socklen_t bytes = sizeof error;
  ::getsockopt(fd_.get(), SOL_SOCKET, SO_ERROR, &error, &bytes);
  if (error != 0) {
    close();
    return try_addresses();
  }
  sockaddr_storage peer{};
  socklen_t peer_bytes = sizeof peer;
  if (::getpeername(fd_.get(), reinterpret_cast<sockaddr*>(&peer), &peer_bytes) != 0) {
    return Outcome::kNothing;  // still connecting
  }
  if (!server_.tls) return become_idle();
  using enum client::TlsStream::Protocol;
  tls_ = std::make_unique<client::TlsStream>(server_.tls, fd_.get(), server_.endpoint,
                                             server_.grpc ? kHttp2 : kHttp1);
  return continue_handshake();
}

Connection::Outcome Connection::continue_handshake() {
  if (tls_->handshake() == 0) return become_idle();
  if (errno == EAGAIN) return Outcome::kNothing;
  close();
  return try_addresses();
}

Connection::Outcome Connection::become_idle() {
  if (server_.grpc) grpc_ = std::make_unique<GrpcCalls>(server_.host, tls_ != nullptr);
  state_ = State::kIdle;
  return Outcome::kConnected;
}

Connection::Outcome Connection::send(const Request& request) {
  if (grpc_) {
    grpc_->start(request);
    head_.clear();
  } else {
    head_ = request.head;
    body_ = request.body;
    // One record and one system call for a small request, as without TLS.
    if (tls_ && body_.size() <= kTlsRecordBytes) head_.append(std::exchange(body_, {}));
  }
  sent_ = 0;
  response_.reset();
  state_ = State::kBusy;
  return send_rest() ? Outcome::kNothing : fail(Outcome::kLost);
}

bool Connection::has_unsent() {
  if (grpc_ && sent_ == head_.size()) {
    head_.clear();
    sent_ = 0;
    grpc_->take_output(&head_);
  }
  return sent_ < head_.size() + body_.size();
}

// Sends a prefix of the unsent bytes.  Fails like send().
ssize_t Connection::send_some() {
  iovec parts[2] = {};
  size_t count = 0;
  if (sent_ < head_.size()) parts[count++] = {head_.data() + sent_, head_.size() - sent_};
  const size_t body_sent = sent_ > head_.size() ? sent_ - head_.size() : 0;
  if (body_sent < body_.size()) {
    parts[count++] = {const_cast<char*>(body_.data()) + body_sent, body_.size() - body_sent};
  }
  if (tls_) return tls_->write(static_cast<const char*>(parts[0].iov_base), parts[0].iov_len);
  msghdr message{};
  message.msg_iov = parts;
  message.msg_iovlen = count;
  return ::sendmsg(fd_.get(), &message, MSG_NOSIGNAL);
}

// False when the connection is broken.
bool Connection::send_rest() {
  while (has_unsent()) {
    const ssize_t sent = send_some();
    if (sent < 0 && errno == EINTR) continue;
    if (sent < 0) return errno == EAGAIN;
    sent_ += static_cast<size_t>(sent);
  }
  return true;
}

Connection::Outcome Connection::handle_events(char* buffer, size_t capacity) {
  switch (state_) {
    case State::kClosed:
      return Outcome::kNothing;
    case State::kConnecting:
      return tls_ ? continue_handshake() : finish_connect();
    case State::kIdle:
    case State::kBusy:
      break;
  }
  // The server may reject a request before reading all of it, so check for a response first.
  const Outcome outcome = receive(buffer, capacity);
  if (outcome != Outcome::kNothing || state_ != State::kBusy) return outcome;
  return send_rest() ? Outcome::kNothing : fail(Outcome::kLost);
}

Connection::Outcome Connection::receive(char* buffer, size_t capacity) {
  while (true) {
    const ssize_t got =
        tls_ ? tls_->read(buffer, capacity) : ::recv(fd_.get(), buffer, capacity, 0);
    if (got < 0 && errno == EINTR) continue;
    if (got < 0 && errno == EAGAIN) return Outcome::kNothing;
    if (got <= 0) return fail(state_ == State::kIdle ? Outcome::kClosedIdle : Outcome::kLost);
    const std::string_view bytes(buffer, static_cast<size_t>(got));
    if (state_ == State::kIdle) {
      // HTTP/2 has frames that belong to no call.
      if (grpc_ && grpc_->feed(bytes) != ResponseReader::State::kMalformed && grpc_->can_start())
        continue;
      return fail(Outcome::kClosedIdle);
    }
    switch (grpc_ ? grpc_->feed(bytes) : response_.feed(bytes)) {
      case ResponseReader::State::kMalformed:
        return fail(Outcome::kMalformed);
      case ResponseReader::State::kMore:
        continue;
      case ResponseReader::State::kDone:
        break;
    }
    // The connection cannot be reused if the request was only partly sent.
    const bool reusable =
        (grpc_ ? grpc_->can_start() : !response_.closes()) && sent_ == head_.size() + body_.size();
    state_ = State::kIdle;
    if (!reusable) close();
    return Outcome::kResponded;
  }
}

Connection::Outcome Connection::fail(Outcome outcome) {
  close();
  return outcome;
}

void Connection::close() {
  if (state_ == State::kConnecting) address_ = (address_ + 1) % server_.addresses.size();
  tls_.reset();
  fd_ = sdk::Fd();
  state_ = State::kClosed;
}

}  // namespace kvstore::bench
