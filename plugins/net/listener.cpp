#include "net/listener.hpp"

#include <cerrno>
#include <cstring>
#include <utility>

#include <kvstore/sdk/guard.hpp>

#include <Poco/Exception.h>
#include <Poco/Net/ServerSocketImpl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

namespace kvstore::net {
namespace {

constexpr int kBacklog = 1024;
constexpr int kAcceptsAtOnce = 64;
constexpr uint64_t kPauseNs = 100'000'000;  // after a failed accept, such as EMFILE

sdk::Error cannot_listen(const std::string& address, uint16_t port, const Poco::Exception& e) {
  const std::string why = e.code() > 0 ? std::strerror(e.code()) : e.displayText();
  return {KVS_E_IO, "cannot listen on " + address + ":" + std::to_string(port) + ": " + why,
          e.code()};
}

Poco::Net::ServerSocket listen_on(const std::string& address, uint16_t port) {
  try {
    Poco::Net::ServerSocket socket;
    // Never SO_REUSEPORT: a second server on the same port must fail, not share it.
    socket.bind(Poco::Net::SocketAddress(address, port), true, false);
    socket.listen(kBacklog);
    socket.setBlocking(false);
    return socket;
  } catch (const Poco::Exception& e) {
    throw cannot_listen(address, port, e);
  }
}

}  // namespace

void check_resolves(const std::string& address, uint16_t port) {
  try {
    const Poco::Net::SocketAddress resolved(address, port);
  } catch (const Poco::Exception& e) {
    throw cannot_listen(address, port, e);
  }
}

Listener::Listener(EventLoop* loop, const sdk::Host& host, const std::string& address,
                   uint16_t port, OnAccept on_accept, std::function<void()> on_no_descriptor)
    : Channel(loop),
      host_(host),
      on_accept_(std::move(on_accept)),
      on_no_descriptor_(std::move(on_no_descriptor)),
      socket_(listen_on(address, port)) {}

int Listener::fd() const {
  return socket_.impl()->sockfd();
}

void Listener::on_turn(uint32_t) {
  for (int n = 0; n < kAcceptsAtOnce; ++n) {
    sockaddr_storage client{};
    socklen_t length = sizeof client;
    auto* address = reinterpret_cast<sockaddr*>(&client);
    Socket socket(::accept4(fd(), address, &length, SOCK_CLOEXEC | SOCK_NONBLOCK));
    if (socket.fd() >= 0) {
      const int on = 1;
      ::setsockopt(socket.fd(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
      on_accept_(std::move(socket), Poco::Net::SocketAddress(address, length));
    } else if (errno != ECONNABORTED && errno != EINTR) {
      return accept_failed(errno);
    }
  }
  wake();
}

void Listener::accept_failed(int why) {
  if (why == EAGAIN || why == EWOULDBLOCK) return wait_for(kReadable);
  host_.log(KVS_LEVEL_WARN, std::string("cannot accept a connection: ") + std::strerror(why));
  if (why == EMFILE || why == ENFILE) on_no_descriptor_();
  set_due(loop().now_ns() + kPauseNs);
}

void Listener::on_stop() {
  leave();
  socket_.close();
}

}  // namespace kvstore::net
