// A TCP connection to the plugin, for cases that need no knowledge of its protocol.
#pragma once

#include <string>
#include <string_view>

namespace kvstore::check::api {

// Returns whether a TCP connection to "127.0.0.1:PORT" succeeds.
bool is_listening(const std::string& address);

class Connection {
 public:
  // Fails the case if the connection is refused.
  explicit Connection(const std::string& address);
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;
  ~Connection();

  // Sends what fits without blocking.  Errors are ignored, because the plugin may close at any
  // time.
  void send(std::string_view bytes) const;
  // Ends the sending direction.
  void shut_down() const;
  // Discards what has arrived, and returns whether the plugin has closed the connection.
  bool is_closed() const;

 private:
  const int fd_;
};

}  // namespace kvstore::check::api
