// A gRPC client for one thread.  Functions throw if a connection fails.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include <nghttp2/nghttp2.h>

#include "requests.hpp"
#include "response.hpp"

namespace kvstore::bench {

// One HTTP/2 connection to a port of 127.0.0.1.  An EventLoop creates and drives it.
class Connection {
 public:
  using Handler = std::function<void(const Response&)>;

  Connection(int epoll, uint16_t port);
  Connection(const Connection&) = delete;
  ~Connection();

  // Queues a call.  `on_response` runs once when the call ends, and may start other calls.  For a
  // Watch, it runs for each message, and with an error if the stream ends.
  void call(Request request, Handler on_response);

  void receive();
  void flush();

 private:
  struct Call {
    Request request;
    Handler on_response;
    ResponseParser parser{request.method};
    size_t sent_bytes = 0;
    std::optional<Response> response{};
    std::string status{};
    std::string status_message{};
  };
  struct Callbacks;

  const int epoll_;
  const int socket_;
  nghttp2_session* session_ = nullptr;
  std::unordered_map<int32_t, Call> calls_;  // by stream id
  std::string output_;
  bool awaits_writable_ = false;
};

class EventLoop {
 public:
  explicit EventLoop(uint16_t port);
  EventLoop(const EventLoop&) = delete;
  ~EventLoop();

  // The loop owns the connection.
  Connection& connect();
  // Calls `is_done` after each round of events, and at least every 100 ms.  It may start calls.
  // Throws if the server sends nothing for a minute.
  void run_until(const std::function<bool()>& is_done);

 private:
  const int epoll_;
  const uint16_t port_;
  std::vector<std::unique_ptr<Connection>> connections_;
};

}  // namespace kvstore::bench
