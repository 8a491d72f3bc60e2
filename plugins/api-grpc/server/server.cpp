#include "server/server.hpp"

#include <chrono>
#include <utility>

#include "net/server_options.hpp"
#include "net/web_access.hpp"

namespace kvstore::grpc {

Server::Server(const sdk::Host& host, const kvs_engine* engine, const Options& options,
               const sdk::HostPort& address, const net::ServerTls* tls, Router router)
    : tls_(tls),
      router_(std::move(router)),
      metrics_(host, router_, options.name),
      connection_gauge_(host, "kvstore_grpc_connections", "Open connections.", options.name, "",
                        options.max_connections),
      memory_gauge_(host, "kvstore_grpc_memory_bytes", "Memory used by calls and their messages.",
                    options.name, "", options.max_memory_bytes),
      clients_(&connection_gauge_),
      pool_("grpc-work", options.work_threads),
      context_{host, engine, options, &pool_, &metrics_} {
  while (loops_.size() < net::loop_count(options.event_loops)) {
    auto owner = std::make_unique<ServerLoop>(&context_, "grpc-" + std::to_string(loops_.size()));
    owner->session_context.context = &context_;
    owner->session_context.scheduler = owner->scheduler.get();
    owner->session_context.router = &router_;
    owner->session_context.listens_on_loopback = net::is_loopback(address);
    owner->clients = &clients_;
    loops_.push_back(std::move(owner));
  }
  listener_ = std::make_shared<net::Listener>(
      &loops_[0]->loop, host, address.host, address.port,
      [this](net::Socket socket, const Poco::Net::SocketAddress& client) {
        accept(std::move(socket), client);
      },
      // When descriptors run out, close an idle connection to admit a new one.
      [this] { Connection::evict_idle(loops_[0].get()); });
}

Server::~Server() {
  // How long clients may take to read their last responses.
  constexpr std::chrono::milliseconds kGracePeriod{1000};
  for (const auto& owner : loops_) owner->loop.begin_stop(kGracePeriod);
  for (const auto& owner : loops_) owner->loop.join();
  for (const auto& owner : loops_) owner->scheduler->drain();
  pool_.stop();
}

void Server::start() {
  for (const auto& owner : loops_) {
    owner->scheduler->wake();
    owner->loop.start([this, scheduler = owner->scheduler.get()] {
      scheduler->end_round();
      memory_gauge_.set(context_.memory_bytes);
    });
  }
  listener_->wake();
}

void Server::accept(net::Socket socket, const Poco::Net::SocketAddress& client) {
  socket.enable_keepalive();  // an idle watch has no other way to detect that its client is gone
  socket.offer_tls(tls_);
  ServerLoop* const owner = loops_[next_loop_++ % loops_.size()].get();
  std::make_shared<Connection>(owner, std::move(socket), client)->wake();
}

}  // namespace kvstore::grpc
