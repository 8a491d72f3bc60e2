#include "socket.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/text/host_port.hpp>

#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

namespace kvstore::transport_thrift {

namespace {

constexpr int kBacklog = 128;
constexpr uint64_t kPollMsMax = 3'600'000;
constexpr std::chrono::milliseconds kListenLookupLimit{30'000};

struct FdGuard {
  int fd;
  ~FdGuard() {
    if (fd >= 0) ::close(fd);
  }
  int take() { return std::exchange(fd, -1); }
};

std::string cause(int error) {
  return std::strerror(error);
}

void set_int(int fd, int level, int name, int value) noexcept {
  setsockopt(fd, level, name, &value, sizeof value);
}

// Returns 0 when connected, ETIMEDOUT on timeout, ECANCELED when woken, or another errno value.
int finish_connect(int fd, uint32_t timeout_ms, int wake_fd) {
  pollfd polled[2] = {{fd, POLLOUT, 0}, {wake_fd, POLLIN, 0}};
  const auto ready = TEMP_FAILURE_RETRY(poll(polled, 2, static_cast<int>(timeout_ms)));
  if (ready < 0) return errno;
  if (ready == 0) return ETIMEDOUT;
  if (polled[1].revents != 0) return ECANCELED;
  int error = 0;
  socklen_t length = sizeof error;
  if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &length) != 0) return errno;
  return error;
}

uint16_t bound_port(int fd) {
  sockaddr_storage bound{};
  socklen_t length = sizeof bound;
  getsockname(fd, reinterpret_cast<sockaddr*>(&bound), &length);
  return ntohs(bound.ss_family == AF_INET6 ? reinterpret_cast<sockaddr_in6*>(&bound)->sin6_port
                                           : reinterpret_cast<sockaddr_in*>(&bound)->sin_port);
}

}  // namespace

Address parse_address(std::string_view text) {
  std::string error;
  const auto address = sdk::parse_host_port(text, &error);
  if (!address) throw sdk::Error(KVS_E_INVALID, "address '" + std::string(text) + "': " + error);
  return *address;
}

WakeFd::WakeFd() : fd_(eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)) {
  if (fd() < 0) throw sdk::Error(KVS_E_IO, "eventfd: " + cause(errno), errno);
}

void WakeFd::notify() noexcept {
  uint64_t one = 1;
  [[maybe_unused]] ssize_t n = ::write(fd(), &one, sizeof one);  // if full, already signalled
}
void WakeFd::drain() noexcept {
  uint64_t count = 0;
  [[maybe_unused]] ssize_t n = ::read(fd(), &count, sizeof count);
}

int connect_to(const sdk::SocketAddress& address, uint32_t timeout_ms, int wake_fd) {
  const auto check = [&](int error) {
    if (error == 0) return;
    if (error == ECANCELED) throw sdk::Error(KVS_E_CANCELLED, "cancelled");
    throw sdk::Error(error == ETIMEDOUT ? KVS_E_TIMEOUT : KVS_E_UNREACHABLE,
                     "cannot connect: " + cause(error), error);
  };
  FdGuard fd{::socket(address.get()->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)};
  if (fd.fd < 0) check(errno);
  if (::connect(fd.fd, address.get(), address.bytes) != 0) {
    check(errno == EINPROGRESS ? finish_connect(fd.fd, timeout_ms, wake_fd) : errno);
  }
  ::fcntl(fd.fd, F_SETFL, ::fcntl(fd.fd, F_GETFL, 0) & ~O_NONBLOCK);
  return fd.take();
}

Listener listen_on(const Address& address) {
  auto found = sdk::HostAddresses(address.host, address.port).find(kListenLookupLimit);
  if (found.addresses.empty()) throw sdk::Error(KVS_E_INVALID, address.text() + ": " + found.error);
  // IPv4 comes first, as in etcd and in the APIs, because others dial "localhost" as 127.0.0.1.
  std::stable_partition(
      found.addresses.begin(), found.addresses.end(),
      [](const sdk::SocketAddress& at) { return at.get()->sa_family == AF_INET; });
  int error = 0;
  for (const sdk::SocketAddress& at : found.addresses) {
    const bool v6 = at.get()->sa_family == AF_INET6;
    FdGuard fd{::socket(at.get()->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)};
    if (fd.fd >= 0) {
      set_int(fd.fd, SOL_SOCKET, SO_REUSEADDR, 1);
      if (v6) set_int(fd.fd, IPPROTO_IPV6, IPV6_V6ONLY, 0);
      if (::bind(fd.fd, at.get(), at.bytes) == 0 && ::listen(fd.fd, kBacklog) == 0) {
        const uint16_t port = bound_port(fd.fd);
        return {fd.take(), port};
      }
    }
    // Report the error for the first address. The others are fallbacks for hosts without its
    // protocol.
    if (error == 0) error = errno;
  }
  throw sdk::Error(KVS_E_IO, "cannot listen on " + address.text() + ": " + cause(error), error);
}

void tune(int fd, uint32_t dead_ms) noexcept {
  int interval_s = static_cast<int>(std::max<uint32_t>(1, dead_ms / 4000));
  set_int(fd, IPPROTO_TCP, TCP_NODELAY, 1);
  set_int(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
  set_int(fd, IPPROTO_TCP, TCP_KEEPIDLE, interval_s);
  set_int(fd, IPPROTO_TCP, TCP_KEEPINTVL, interval_s);
  set_int(fd, IPPROTO_TCP, TCP_KEEPCNT, 3);
  set_int(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, static_cast<int>(dead_ms));
}

bool wait_ready(int fd, short events, sdk::Host host, uint64_t deadline_ns) noexcept {
  for (pollfd polled{fd, events, 0};;) {
    int timeout_ms = -1;
    if (deadline_ns != 0) {
      const uint64_t now_ns = host.now_ns();
      if (now_ns >= deadline_ns) return false;
      timeout_ms = static_cast<int>(std::min((deadline_ns - now_ns) / 1'000'000 + 1, kPollMsMax));
    }
    if (poll(&polled, 1, timeout_ms) > 0) return true;
  }
}

bool close_gracefully(int fd, sdk::Host host, uint64_t deadline_ns) noexcept {
  ::shutdown(fd, SHUT_WR);
  while (wait_ready(fd, POLLIN, host, deadline_ns)) {
    char discarded[4096];
    const ssize_t n = ::recv(fd, discarded, sizeof discarded, MSG_DONTWAIT);
    if (n == 0) return true;
    if (n < 0 && errno != EAGAIN && errno != EINTR) break;
  }
  return false;
}

std::string address_text(const sdk::SocketAddress& address) {
  char host[NI_MAXHOST];
  char port[NI_MAXSERV];
  if (::getnameinfo(address.get(), address.bytes, host, sizeof host, port, sizeof port,
                    NI_NUMERICHOST | NI_NUMERICSERV) != 0) {
    return "unknown";
  }
  const bool v6 = address.get()->sa_family == AF_INET6;
  return (v6 ? "[" + std::string(host) + "]" : std::string(host)) + ":" + port;
}

std::string remote_text(int fd) {
  sdk::SocketAddress remote;
  remote.bytes = sizeof remote.storage;
  const int failed = ::getpeername(fd, reinterpret_cast<sockaddr*>(&remote.storage), &remote.bytes);
  return failed != 0 ? "unknown" : address_text(remote);
}

}  // namespace kvstore::transport_thrift
