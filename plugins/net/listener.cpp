#include "net/listener.hpp"

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <list>
#include <utility>

#include <kvstore/sdk/guard.hpp>

#include <Poco/Exception.h>
#include <Poco/Net/ServerSocketImpl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

namespace kvstore::net {
namespace {

constexpr int kNotSentLowWater = 25;  // TCP_NOTSENT_LOWAT, which the archives' glibc lacks

constexpr int kBacklog = 1024;
constexpr int kAcceptsAtOnce = 64;
constexpr uint64_t kPauseNs = 100'000'000;  // after a failed accept, such as EMFILE

Poco::Net::SocketAddress resolve(const ListenAddress& address) {
  // Poco would ask the resolver, which fails on a machine without a global IPv6 address.
  if (address.host == "::") return {Poco::Net::SocketAddress::IPv6, address.port};
  if (address.path.empty()) return {address.host, address.port};
  return {Poco::Net::SocketAddress::UNIX_LOCAL, address.path};
}

// Returns true if a process has left the file of its socket behind.
bool is_abandoned(const ListenAddress& address) {
  std::error_code ignored;
  if (address.path.empty() || !std::filesystem::is_socket(address.path, ignored)) return false;
  const Poco::Net::SocketAddress target = resolve(address);
  const Socket probe(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  return ::connect(probe.fd(), target.addr(), target.length()) != 0 && errno == ECONNREFUSED;
}

[[noreturn]] void cannot_listen(const ListenAddress& address, const Poco::Exception& e) {
  const std::string why = e.code() > 0 ? std::strerror(e.code()) : e.displayText();
  throw sdk::Error(KVS_E_IO, "cannot listen on " + address.name() + ": " + why, e.code());
}

}  // namespace

void check_can_listen(const std::vector<ListenAddress>& addresses) {
  const ListenAddress& main = addresses.front();
  if (addresses.size() > 1 || !main.path.empty()) {
    const std::list<ListeningSocket> all(addresses.begin(), addresses.end());
    return;
  }
  try {
    resolve(main);  // the host checks that the port is free
  } catch (const Poco::Exception& e) {
    cannot_listen(main, e);
  }
}

ListeningSocket::ListeningSocket(const ListenAddress& address) : path_(address.path) {
  try {
    if (is_abandoned(address)) ::unlink(path_.c_str());
    // Never SO_REUSEPORT: a second server on the same port must fail, not share it.
    socket_.bind(resolve(address), true, false);
    socket_.listen(kBacklog);
    socket_.setBlocking(false);
    bound_address_ = path_.empty() ? socket_.address().toString() : address.name();
  } catch (const Poco::Exception& e) {
    cannot_listen(address, e);
  }
}

int ListeningSocket::fd() const {
  return socket_.impl()->sockfd();
}

void ListeningSocket::close() {
  if (!path_.empty()) ::unlink(std::exchange(path_, {}).c_str());
  socket_.close();
}

Listener::Listener(EventLoop* loop, const sdk::Host& host, const ListenAddress& address,
                   OnAccept on_accept, std::function<void()> on_no_descriptor)
    : Channel(loop),
      host_(host),
      on_accept_(std::move(on_accept)),
      on_no_descriptor_(std::move(on_no_descriptor)),
      socket_(address) {}

void Listener::on_turn(uint32_t) {
  for (int n = 0; n < kAcceptsAtOnce; ++n) {
    sockaddr_storage client{};
    socklen_t length = sizeof client;
    auto* address = reinterpret_cast<sockaddr*>(&client);
    Socket socket(::accept4(fd(), address, &length, SOCK_CLOEXEC | SOCK_NONBLOCK));
    if (socket.fd() >= 0 && client.ss_family == AF_UNIX) {
      // Such a client has no address, and is as local as one on the loopback interface.
      on_accept_(std::move(socket), Poco::Net::SocketAddress("127.0.0.1", 0));
    } else if (socket.fd() >= 0) {
      const int on = 1;
      ::setsockopt(socket.fd(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
      ::setsockopt(socket.fd(), IPPROTO_TCP, kNotSentLowWater, &kKernelUnsentBytes,
                   sizeof kKernelUnsentBytes);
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
