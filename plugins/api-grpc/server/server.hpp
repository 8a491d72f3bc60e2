// The server: a listener, event loops that own the connections, and a pool for blocking work.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include <kvstore/sdk/text/host_port.hpp>

#include "net/listener.hpp"
#include "rpc/request_metrics.hpp"
#include "server/connection.hpp"

namespace kvstore::grpc {

// Lifecycle: the constructor listens, or throws sdk::Error naming the address.  start() begins to
// accept connections.  The destructor ends all calls and joins all threads.
class Server {
 public:
  Server(const sdk::Host& host, const kvs_engine* engine, const Options& options,
         const sdk::HostPort& address, const net::ServerTls* tls, Router router);
  Server(const Server&) = delete;
  ~Server();

  void start();
  std::string bound_address() const { return listener_->bound_address(); }

 private:
  void accept(net::Socket socket, const Poco::Net::SocketAddress& client);

  const net::ServerTls* const tls_;
  const Router router_;
  RequestMetrics metrics_;
  net::Load connection_gauge_, memory_gauge_;
  net::Clients clients_;
  net::WorkPool pool_;
  Context context_;
  std::vector<std::unique_ptr<ServerLoop>> loops_;
  std::shared_ptr<net::Listener> listener_;  // on the first loop
  size_t next_loop_ = 0;
};

}  // namespace kvstore::grpc
