// The HTTP server: a listener, event loops that own the connections, and a pool for blocking work.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include <kvstore/sdk/text/host_port.hpp>

#include <Poco/Net/SocketAddress.h>

#include "net/clients.hpp"
#include "net/listener.hpp"
#include "net/work_pool.hpp"
#include "options.hpp"
#include "server/connection.hpp"
#include "service.hpp"

namespace kvstore::http {

// Lifecycle: the constructor binds and listens, or throws sdk::Error naming the address. start()
// begins accepting connections. stop(), called once, closes them and joins all threads.
class Server {
 public:
  Server(Service* service, const sdk::HostPort& address, const net::ServerTls* tls);
  ~Server() { stop(); }
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  void start();
  void stop();
  std::string bound_address() const { return listener_->bound_address(); }

 private:
  void accept(net::Socket socket, const Poco::Net::SocketAddress& client);

  const net::ServerTls* const tls_;
  net::Clients clients_;
  std::vector<std::unique_ptr<ServerLoop>> loops_;
  const std::shared_ptr<net::Listener> listener_;  // on the first loop
  size_t next_loop_ = 0;
  net::WorkPool pool_;
};

}  // namespace kvstore::http
