#include "net/server.hpp"

#include <chrono>
#include <utility>

namespace kvstore::net {

Server::Server(Service* service, const std::string& name,
               const std::vector<ListenAddress>& addresses, const ServerTls* tls)
    : tls_(tls), clients_(&service->connections) {
  while (loops_.size() < loop_count(service->limits.event_loops)) {
    loops_.push_back(std::make_unique<ServerLoop>(service, &clients_, name, loops_.size()));
  }
  for (const ListenAddress& address : addresses) {
    listeners_.push_back(std::make_shared<Listener>(
        &loops_[0]->loop, service->host, address,
        std::bind_front(&Server::accept, this, address.is_plain),
        // When descriptors run out, close an idle connection to admit a new one.
        [this] { Connection::evict_idle(loops_[0].get()); }));
  }
  for (const auto& listener : listeners_) loops_[0]->loop.add(listener);
}

Server::~Server() {
  // How long clients may take to read their last responses.
  constexpr std::chrono::milliseconds kGracePeriod{1000};
  for (const auto& owner : loops_) owner->loop.begin_stop(kGracePeriod);
  for (const auto& owner : loops_) owner->loop.join();
}

void Server::start() {
  for (const auto& owner : loops_) {
    owner->loop.start([service = owner->service] { service->after_turn(); });
  }
}

void Server::accept(bool is_plain, Socket socket, const Poco::Net::SocketAddress& client) {
  // An idle watch may have no other way to detect that its client is gone.
  socket.enable_keepalive();
  if (!is_plain) socket.offer_tls(tls_);
  ServerLoop* const owner = loops_[next_loop_++ % loops_.size()].get();
  owner->loop.post([owner, client, accepted = std::make_shared<Socket>(std::move(socket))] {
    owner->loop.add(std::make_shared<Connection>(owner, std::move(*accepted), client));
  });
}

}  // namespace kvstore::net
