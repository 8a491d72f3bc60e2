// The client side of a gRPC connection, with one call at a time.  It does no I/O.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

struct nghttp2_session;

namespace kvstore::client {

struct GrpcLimits {
  size_t message_bytes_max = 16 << 20;  // larger than any response of KvStore
  int32_t window_bytes = 4 << 20;
};

class GrpcSession {
 public:
  using Metadata = std::initializer_list<std::pair<std::string_view, std::string_view>>;

  // The server's response to the current call, without its messages.
  struct Outcome {
    bool has_ended = false;
    bool was_refused = false;        // the server guarantees that it did not start the call
    bool is_too_large = false;       // feed() failed because of message_bytes_max
    std::optional<uint32_t> status;  // `grpc-status`; absent if the stream was reset
    std::string message;             // `grpc-message`, decoded
    std::string details;             // `grpc-status-details-bin`, decoded
  };

  // `authority` is "host:port".
  GrpcSession(std::string authority, bool has_tls, GrpcLimits limits = {});
  GrpcSession(const GrpcSession&) = delete;
  ~GrpcSession();

  // Returns true once the server has shown that it speaks HTTP/2.
  bool is_established() const { return is_established_; }
  // Returns true if the previous call is complete and the server accepts another.
  bool can_start() const;

  // Starts a call of a method of KvStore, such as "Put".  `authorization` may be empty.
  void start(std::string_view method, std::string_view authorization);
  // Starts a call of any service.  Omits metadata whose value is empty.
  void start_path(std::string_view path, Metadata metadata);
  // Returns true if the request is incomplete and its previous message has been taken.
  bool wants_message() const { return !call_.is_complete && call_.unsent.empty(); }
  // Queues an encoded message.  Requires wants_message().
  void send(std::string_view message, bool is_last);
  // Returns the next encoded response, which is valid until feed() or start().
  std::optional<std::string_view> receive();
  const Outcome& outcome() const { return call_.outcome; }
  // Returns true if bytes remain that receive() has not returned.
  bool has_input() const { return call_.consumed < call_.input.size(); }

  // Appends the bytes to write to the socket.
  void take_output(std::string* out);
  // Consumes bytes from the socket.  Returns false if the connection is unusable.
  bool feed(std::string_view bytes);

 private:
  struct Callbacks;
  struct CallState {
    int32_t stream = 0;  // 0: closed
    std::string output;
    std::string_view unsent;  // the end of `output`
    bool is_complete = true;  // the last message is queued
    std::string input;
    size_t consumed = 0;  // of `input`
    Outcome outcome;
  };

  const std::string authority_;
  const std::string_view scheme_;
  const GrpcLimits limits_;
  nghttp2_session* session_ = nullptr;
  bool is_established_ = false;
  CallState call_;
};

}  // namespace kvstore::client
