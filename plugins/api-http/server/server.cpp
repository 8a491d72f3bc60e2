#include "server/server.hpp"

#include <chrono>
#include <utility>

#include <kvstore/sdk/text/host_port.hpp>

namespace kvstore::http {
namespace {

// How long stop() waits for responses in progress before it closes their connections.
constexpr std::chrono::milliseconds kStopGracePeriod{1000};

std::vector<std::unique_ptr<ServerLoop>> make_loops(const Service& service) {
  std::vector<std::unique_ptr<ServerLoop>> loops;
  while (loops.size() < net::loop_count(service.config().event_loops)) {
    const std::string name = "http-" + std::to_string(loops.size());
    loops.push_back(std::make_unique<ServerLoop>(service.host(), name));
  }
  return loops;
}

}  // namespace

Server::Server(Service* service, const sdk::HostPort& address, const net::ServerTls* tls)
    : tls_(tls),
      clients_(service->connections()),
      loops_(make_loops(*service)),
      listener_(std::make_shared<net::Listener>(
          &loops_[0]->loop, service->host(), address.host, address.port,
          [this](net::Socket socket, const Poco::Net::SocketAddress& client) {
            accept(std::move(socket), client);
          },
          // When descriptors run out, close an idle connection to admit a new one.
          [this] { Connection::evict_idle(loops_[0].get()); })),
      pool_("http-work", service->config().work_threads, service->config().threads) {
  for (const auto& owner : loops_) {
    owner->service = service;
    owner->clients = &clients_;
    owner->pool = &pool_;
  }
}

void Server::start() {
  for (const auto& owner : loops_) {
    owner->loop.start([service = owner->service] { service->end_round(); });
  }
  listener_->wake();
}

void Server::accept(net::Socket socket, const Poco::Net::SocketAddress& client) {
  socket.offer_tls(tls_);
  ServerLoop* const owner = loops_[next_loop_++ % loops_.size()].get();
  std::make_shared<Connection>(owner, std::move(socket), client)->wake();
}

void Server::stop() {
  for (const auto& owner : loops_) owner->loop.begin_stop(kStopGracePeriod);
  for (const auto& owner : loops_) owner->loop.join();
  pool_.stop();
}

}  // namespace kvstore::http
