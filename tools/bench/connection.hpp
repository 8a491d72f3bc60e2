// A load test connection: a non-blocking socket with at most one request in flight.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include <kvstore/sdk/host_addresses.hpp>

#include "common/scratch_file.hpp"
#include "grpc_calls.hpp"
#include "response_reader.hpp"
#include "workload.hpp"

namespace kvstore::bench {

struct Server {
  std::string host;                           // for the Host header
  std::vector<sdk::SocketAddress> addresses;  // at least one
  bool grpc = false;
  client::Endpoint endpoint{};
  std::shared_ptr<client::TlsContext> tls{};  // null: no TLS
};

// Owned by one thread.  Registers its socket with the epoll instance, edge-triggered, under `tag`.
class Connection {
 public:
  enum class State : uint8_t { kClosed, kConnecting, kIdle, kBusy };
  enum class Outcome : uint8_t {
    kNothing,        // wait for more events
    kConnected,      // now idle
    kConnectFailed,  // now closed
    kResponded,      // now idle, or closed if the server ends the connection
    kLost,           // no response arrived; now closed
    kMalformed,      // the response could not be parsed; now closed
    kClosedIdle,     // the server closed an idle connection or sent unexpected data; now closed
  };

  Connection(const Server& server, int epoll_fd, uint32_t tag)
      : server_(server), epoll_fd_(epoll_fd), tag_(tag) {}

  // Requires kClosed.  Tries every address of the server, starting with the last one that worked.
  // Returns kNothing or kConnectFailed.
  Outcome connect();
  // Requires kIdle.  Borrows the body until the response arrives.  Returns kNothing or kLost.
  Outcome send(const Request& request);
  // Handles an epoll event on the socket.  `buffer` is scratch space.
  Outcome handle_events(char* buffer, size_t capacity);
  void close();

  State state() const { return state_; }
  // These two describe the last response.
  int status() const { return grpc_ ? grpc_->status() : response_.status(); }
  uint64_t body_bytes() const { return grpc_ ? grpc_->body_bytes() : response_.body_bytes(); }
  const std::string& host() const { return server_.host; }

 private:
  Outcome try_addresses();
  bool begin_connect();
  Outcome finish_connect();
  Outcome continue_handshake();
  Outcome become_idle();
  ssize_t send_some();
  bool has_unsent();
  bool send_rest();
  Outcome receive(char* buffer, size_t capacity);
  Outcome fail(Outcome outcome);

  const Server& server_;
  size_t address_ = 0;  // in use, or the next one to try
  size_t untried_ = 0;  // addresses left to try while connecting
  int epoll_fd_;
  uint32_t tag_;
  sdk::Fd fd_;
  State state_ = State::kClosed;
  std::string head_;
  std::string_view body_;
  size_t sent_ = 0;  // bytes sent, counting head and body
  ResponseReader response_;
  std::unique_ptr<GrpcCalls> grpc_;         // null with HTTP
  std::unique_ptr<client::TlsStream> tls_;  // null without TLS, and until TCP is connected
};

}  // namespace kvstore::bench
