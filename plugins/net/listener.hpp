// Accepts connections on an event loop.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include <Poco/Net/ServerSocket.h>
#include <Poco/Net/SocketAddress.h>

#include "net/event_loop.hpp"
#include "net/listen_address.hpp"
#include "net/socket.hpp"

namespace kvstore::net {

// Throws the error that a Listener would throw for one of the addresses. Call it in open(), so that
// the node is refused before it opens its stores.
void check_can_listen(const std::vector<ListenAddress>& addresses);

// A listening socket. Replaces the file of a Unix domain socket that no process serves, and removes
// its own.
class ListeningSocket {
 public:
  explicit ListeningSocket(const ListenAddress& address);
  ListeningSocket(const ListeningSocket&) = delete;
  ~ListeningSocket() { close(); }

  int fd() const;
  const std::string& bound_address() const { return bound_address_; }
  void close();

 private:
  Poco::Net::ServerSocket socket_;
  std::string path_, bound_address_;
};

// The constructor binds and listens; it throws sdk::Error naming the address when it cannot.
class Listener final : public Channel {
 public:
  using OnAccept = std::function<void(Socket, const Poco::Net::SocketAddress& client)>;

  // Both callbacks run on the event loop. `on_no_descriptor` is called when file descriptors run
  // out, and may close a connection.
  Listener(EventLoop* loop, const sdk::Host& host, const ListenAddress& address, OnAccept on_accept,
           std::function<void()> on_no_descriptor);

  // [any-thread]
  std::string bound_address() const { return socket_.bound_address(); }

  void on_turn(uint32_t events) override;
  void on_stop() override;
  void on_abort() override { on_stop(); }

 private:
  int fd() const override { return socket_.fd(); }
  void accept_failed(int why);

  const sdk::Host host_;
  const OnAccept on_accept_;
  const std::function<void()> on_no_descriptor_;
  ListeningSocket socket_;
};

}  // namespace kvstore::net
