// A server: listeners, and event loops that own the connections.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include <kvstore/sdk/text/host_port.hpp>

#include "net/connection.hpp"
#include "net/listener.hpp"

namespace kvstore::net {

// Lifecycle: the constructor listens, or throws sdk::Error naming the address.  start() begins to
// accept connections.  The destructor closes them and joins the loops.
class Server {
 public:
  // The threads are named `name`-0, `name`-1 and so on.
  Server(Service* service, const std::string& name, const std::vector<ListenAddress>& addresses,
         const ServerTls* tls);
  Server(const Server&) = delete;
  ~Server();

  void start();
  std::string bound_address() const { return listeners_.front()->bound_address(); }

 private:
  void accept(bool is_plain, Socket socket, const Poco::Net::SocketAddress& client);

  const ServerTls* const tls_;
  Clients clients_;
  std::vector<std::unique_ptr<ServerLoop>> loops_;
  std::vector<std::shared_ptr<Listener>> listeners_;  // on the first loop
  size_t next_loop_ = 0;
};

}  // namespace kvstore::net
