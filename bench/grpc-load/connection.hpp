// A gRPC client for one thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>

#include <nghttp2/nghttp2.h>

#include "requests.hpp"
#include "response.hpp"
#include "socket.hpp"

namespace kvstore::bench {

using Clock = std::chrono::steady_clock;

inline Clock::time_point after(Clock::time_point start, double seconds) {
  return start + std::chrono::round<Clock::duration>(std::chrono::duration<double>(seconds));
}
inline float milliseconds_since(Clock::time_point start) {
  return std::chrono::duration<float, std::milli>(Clock::now() - start).count();
}

// One HTTP/2 connection to a port of 127.0.0.1.  An EventLoop creates and drives it.
class Connection {
 public:
  using Handler = std::function<void(const Response&)>;

  Connection(int epoll, uint16_t port, SSL_CTX* tls);
  Connection(const Connection&) = delete;
  ~Connection();

  // Queues a call.  `on_response` runs once when the call ends, and may start other calls.  For a
  // Watch, it runs for each message, and with an error if the stream ends.  Returns the stream.
  // Throws unless is_open().
  int32_t call(Request request, Handler on_response);
  // Queues another message of a Watch.
  void send(int32_t stream, Request request);
  // Ends a call, whose handler then does not run again.  That handler must not be running.
  void cancel(int32_t stream);
  // When a connection closes, its calls end with an error.
  bool is_open() const { return socket_.has_value(); }

  void receive();
  // Returns true if receive() has left input that epoll does not report.
  bool has_input() const { return is_open() && has_input_; }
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

  void close();

  const int epoll_;
  std::optional<Socket> socket_;
  nghttp2_session* session_ = nullptr;
  std::unordered_map<int32_t, Call> calls_;  // by stream id
  std::string output_;
  bool has_input_ = false;
  bool awaits_writable_ = false;
};

class EventLoop {
 public:
  // `tls_dir` is for load_tls().
  explicit EventLoop(const std::string& tls_dir);
  EventLoop(const EventLoop&) = delete;
  ~EventLoop();

  // The loop owns the connection.
  Connection& connect(uint16_t port);
  // Makes run_until() call `action`.
  void at(Clock::time_point due, std::function<void()> action);
  // Calls `is_done` after each round of events, and at least every 100 ms.  It may start calls.
  // Throws if the server sends nothing for a minute.
  void run_until(const std::function<bool()>& is_done);

 private:
  // Returns the time at which it must be called again.
  Clock::time_point run_timers();

  const std::shared_ptr<SSL_CTX> tls_;
  const int epoll_;
  std::multimap<Clock::time_point, std::function<void()>> timers_;
  std::list<Connection> connections_;  // a handler may add one during a loop over them
};

}  // namespace kvstore::bench
