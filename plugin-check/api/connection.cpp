#include "api/connection.hpp"

#include <cerrno>
#include <cstdlib>
#include <cstring>

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "kit/kit.hpp"

namespace kvstore::check::api {
namespace {

// Returns the socket, or -1.
int dial(const std::string& address) {
  sockaddr_in to{};
  to.sin_family = AF_INET;
  to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  to.sin_port = htons(static_cast<uint16_t>(std::atoi(address.c_str() + address.rfind(':') + 1)));
  const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  KIT_REQUIRE(fd >= 0, std::string("cannot create a socket: ") + std::strerror(errno));
  // connect() would wait for minutes on a socket that listens but no longer accepts.
  const timeval limit{1, 0};
  ::setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
  if (::connect(fd, reinterpret_cast<const sockaddr*>(&to), sizeof to) == 0 || errno == EINPROGRESS)
    return fd;
  ::close(fd);
  return -1;
}

}  // namespace

bool is_listening(const std::string& address) {
  const int fd = dial(address);
  if (fd >= 0) ::close(fd);
  return fd >= 0;
}

Connection::Connection(const std::string& address) : fd_(dial(address)) {
  KIT_REQUIRE(fd_ >= 0, "a TCP connection to the bound address " + address + " was refused");
}

Connection::~Connection() {
  ::close(fd_);
}

void Connection::send(std::string_view bytes) const {
  ::send(fd_, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
}

void Connection::shut_down() const {
  ::shutdown(fd_, SHUT_WR);
}

bool Connection::is_closed() const {
  char buffer[4096];
  const ssize_t n = ::recv(fd_, buffer, sizeof buffer, MSG_DONTWAIT);
  return n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR);
}

}  // namespace kvstore::check::api
