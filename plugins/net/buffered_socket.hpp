// A socket with input and output buffers.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "net/socket.hpp"
#include "net/transfer_timeout.hpp"

namespace kvstore::net {

// Concurrency: use it only on the thread of its event loop.
class BufferedSocket {
 public:
  using Io = Socket::Io;

  explicit BufferedSocket(Socket socket) : socket_(std::move(socket)) {}

  int fd() const { return socket_.fd(); }
  void end_sending() { socket_.end_sending(); }
  void close() { socket_.close(); }
  bool is_half_closed() const { return socket_.is_half_closed(); }
  bool is_encrypted() const { return socket_.is_encrypted(); }
  std::string_view principal() const { return socket_.principal(); }

  // Records the events of a Channel. Each stays set until an I/O call exhausts it.
  void take_events(uint32_t events);
  bool may_receive() const { return may_receive_; }
  // Returns true if output or a TLS handshake can continue only after the event kWritable.
  bool awaits_writable() const { return !may_send_ || socket_.is_handshake_blocked(); }

  // Appends at most scratch.size() bytes to input(). Returns kLater if no data is available.
  Io receive(std::span<char> scratch);
  std::string_view input() const { return std::string_view(input_).substr(used_); }
  void consume(size_t bytes);

  // Returns the output buffer. Append to it at any time; replace it only while unsent() is 0.
  std::string* output() { return &output_; }
  size_t unsent() const { return output_.size() - sent_; }
  // Returns kOk if any bytes were sent, or kLater if the buffer is empty or the socket would block.
  Io send(uint64_t now_ns);

  TransferTimeout send_timeout;

 private:
  Socket socket_;
  bool may_send_ = true, may_receive_ = true;
  std::string input_, output_;
  size_t used_ = 0, sent_ = 0;  // offsets into input_ and output_
};

}  // namespace kvstore::net
