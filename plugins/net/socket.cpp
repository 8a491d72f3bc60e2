#include "net/socket.hpp"

#include <cerrno>
#include <utility>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

namespace kvstore::net {
namespace {

Socket::Io io_error() {
  return errno == EAGAIN || errno == EWOULDBLOCK ? Socket::Io::kLater : Socket::Io::kFailed;
}

std::string tls_required_response() {
  const std::string body =
      R"({"error":{"code":"tls_required","message":"this port requires TLS: use https://",)"
      R"("retryable":false,"committed":"no"}})"
      "\n";
  return "HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\n"
         "X-Content-Type-Options: nosniff\r\nConnection: close\r\nContent-Length: " +
         std::to_string(body.size()) + "\r\n\r\n" + body;
}

}  // namespace

Socket::Socket(int fd) : fd_(fd) {}

Socket::Socket(Socket&& other) noexcept
    : fd_(std::exchange(other.fd_, -1)), tls_(std::move(other.tls_)) {}

Socket::~Socket() {
  close();
}

void Socket::offer_tls(const ServerTls* server) {
  if (server->is_off()) return;
  tls_ = std::make_unique<Tls>();
  tls_->server = server;
}

Socket::Io Socket::receive(std::span<char> room, size_t* got) {
  if (fd_ < 0) return Io::kFailed;
  if (tls_ != nullptr && tls_->phase == Phase::kFirstByte) {
    if (const Io io = choose_protocol(); io != Io::kOk) return io;
  }
  if (tls_ == nullptr) return receive_plain(room, 0, got);
  if (tls_->phase == Phase::kHandshake) {
    if (const Io io = shake_hands(); io != Io::kOk) return io;
  }
  return tls_->phase == Phase::kEstablished ? decrypt(room, got) : discard(room);
}

Socket::Io Socket::choose_protocol() {
  char first = 0;
  size_t bytes = 0;
  if (const Io io = receive_plain({&first, 1}, MSG_PEEK, &bytes); io != Io::kOk) return io;
  if (first == sdk::kTlsFirstByte) {
    tls_->session = tls_->server->tls.accept(fd_);
    tls_->phase = Phase::kHandshake;
  } else if (tls_->server->is_required()) {
    tls_->server->log_refusal("a client connected without TLS");
    static_cast<void>(send_plain(tls_required_response(), &bytes));  // the send buffer is empty
    end_sending();
  } else {
    tls_.reset();
  }
  return Io::kOk;
}

Socket::Io Socket::shake_hands() {
  kvs_error err = sdk::make_error();
  const sdk::TlsStep step = tls_->session.handshake(&err);
  tls_->is_blocked = step.ok() && step.want == KVS_TLS_WANT_WRITE;
  if (!step.ok()) {
    tls_->server->log_refusal(err.message);
    // The client may have sent a request already. Closing now would reset the connection, and the
    // client could lose the alert.
    end_sending();
    return Io::kOk;
  }
  if (step.want != KVS_TLS_WANT_NOTHING) return Io::kLater;
  tls_->principal = tls_->session.principal();
  tls_->phase = Phase::kEstablished;
  return Io::kOk;
}

Socket::Io Socket::decrypt(std::span<char> room, size_t* got) {
  const sdk::TlsStep step = tls_->session.read(room);
  tls_->has_input = step.ok() && step.want == KVS_TLS_WANT_NOTHING;
  if (!step.ok()) return step.status == KVS_E_END ? Io::kEnd : Io::kFailed;
  *got = step.bytes;
  return step.bytes != 0 ? Io::kOk : Io::kLater;
}

Socket::Io Socket::discard(std::span<char> room) const {
  constexpr int kDiscardsAtOnce = 16;
  for (int i = 0; i < kDiscardsAtOnce; ++i) {
    size_t bytes = 0;
    if (const Io io = receive_plain(room, MSG_TRUNC, &bytes); io != Io::kOk) return io;
  }
  return Io::kLater;
}

Socket::Io Socket::receive_plain(std::span<char> room, int flags, size_t* got) const {
  const ssize_t n = TEMP_FAILURE_RETRY(::recv(fd_, room.data(), room.size(), MSG_DONTWAIT | flags));
  if (n == 0) return Io::kEnd;
  if (n < 0) return io_error();
  *got = static_cast<size_t>(n);
  return Io::kOk;
}

Socket::Io Socket::send(std::string_view bytes, size_t* sent) {
  if (tls_ == nullptr) return send_plain(bytes, sent);
  if (tls_->phase == Phase::kFirstByte && !tls_->server->is_required()) {
    return send_plain(bytes, sent);  // a refusal, before the client has sent anything
  }
  if (fd_ < 0 || tls_->phase != Phase::kEstablished) return Io::kFailed;
  const sdk::TlsStep step = tls_->session.write(bytes);
  if (!step.ok()) return Io::kFailed;
  *sent = step.bytes;
  return step.bytes != 0 ? Io::kOk : Io::kLater;
}

Socket::Io Socket::send_plain(std::string_view bytes, size_t* sent) const {
  const ssize_t n =
      TEMP_FAILURE_RETRY(::send(fd_, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL));
  if (n < 0) return io_error();
  *sent = static_cast<size_t>(n);
  return Io::kOk;
}

bool Socket::is_half_closed() const {
  pollfd descriptor{fd_, POLLRDHUP, 0};
  return ::poll(&descriptor, 1, 0) > 0;
}

void Socket::end_sending() {
  if (fd_ < 0) return;
  if (is_encrypted()) {
    tls_->session.shutdown();
  } else if (tls_ != nullptr) {
    tls_->session.close();
    tls_->phase = Phase::kDiscarding;
  }
  ::shutdown(fd_, SHUT_WR);
}

void Socket::enable_keepalive() const {
  const int on = 1, interval_s = 30, probes = 3;
  ::setsockopt(fd_, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
  ::setsockopt(fd_, IPPROTO_TCP, TCP_KEEPIDLE, &interval_s, sizeof interval_s);
  ::setsockopt(fd_, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof interval_s);
  ::setsockopt(fd_, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
}

void Socket::close() {
  if (tls_ != nullptr) tls_->session.close();
  if (fd_ >= 0) ::close(fd_);
  fd_ = -1;
}

}  // namespace kvstore::net
