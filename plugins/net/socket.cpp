#include "net/socket.hpp"

#include <cerrno>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

namespace kvstore::net {
namespace {

Socket::Io io_error() {
  return errno == EAGAIN || errno == EWOULDBLOCK ? Socket::Io::kLater : Socket::Io::kFailed;
}

}  // namespace

Socket::Io Socket::receive(std::span<char> room, size_t* got) const {
  ssize_t n = 0;
  do {
    n = ::recv(fd_, room.data(), room.size(), MSG_DONTWAIT);
  } while (n < 0 && errno == EINTR);
  if (n == 0) return Io::kEnd;
  if (n < 0) return io_error();
  *got = static_cast<size_t>(n);
  return Io::kOk;
}

Socket::Io Socket::send(std::string_view bytes, size_t* sent) const {
  ssize_t n = 0;
  do {
    n = ::send(fd_, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  } while (n < 0 && errno == EINTR);
  if (n < 0) return io_error();
  *sent = static_cast<size_t>(n);
  return Io::kOk;
}

void Socket::end_sending() const {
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
  if (fd_ >= 0) ::close(fd_);
  fd_ = -1;
}

}  // namespace kvstore::net
