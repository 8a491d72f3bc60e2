// Accepts connections on an event loop.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include <Poco/Net/ServerSocket.h>
#include <Poco/Net/SocketAddress.h>

#include "net/event_loop.hpp"
#include "net/socket.hpp"

namespace kvstore::net {

// Throws the constructor's error for an unknown host name. Call it in open(), so that the node is
// refused before it opens its stores.
void check_resolves(const std::string& address, uint16_t port);

// The constructor binds and listens; it throws sdk::Error naming the address when it cannot.
class Listener final : public Channel {
 public:
  using OnAccept = std::function<void(Socket, const Poco::Net::SocketAddress& client)>;

  // Both callbacks run on the event loop. `on_no_descriptor` is called when file descriptors run
  // out, and may close a connection.
  Listener(EventLoop* loop, const sdk::Host& host, const std::string& address, uint16_t port,
           OnAccept on_accept, std::function<void()> on_no_descriptor);

  // [any-thread]
  std::string bound_address() const { return socket_.address().toString(); }

  void on_turn(uint32_t events) override;
  void on_stop() override;
  void on_abort() override { on_stop(); }

 private:
  int fd() const override;
  void accept_failed(int why);

  const sdk::Host host_;
  const OnAccept on_accept_;
  const std::function<void()> on_no_descriptor_;
  Poco::Net::ServerSocket socket_;
};

}  // namespace kvstore::net
