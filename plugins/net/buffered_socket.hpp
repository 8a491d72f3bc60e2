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
  bool is_encrypted() const { return socket_.is_encrypted(); }
  std::string_view principal() const { return socket_.principal(); }

  // Records epoll events. They are edge-triggered, so each stays set until an I/O call exhausts it.
  void take_events(uint32_t events);
  // Returns true if the peer has stopped sending. Unread input may remain.
  bool is_half_closed() const { return half_closed_; }
  bool is_broken() const { return broken_; }
  bool may_receive() const { return may_receive_; }

  // Appends at most scratch.size() bytes to input(). Returns kLater if no data is available.
  Io receive(std::span<char> scratch, uint64_t now_ns);
  std::string_view input() const { return std::string_view(input_).substr(used_); }
  void consume(size_t bytes);

  // Returns the output buffer. Append to it at any time; replace it only while unsent() is 0.
  std::string* output() { return &output_; }
  size_t unsent() const { return output_.size() - sent_; }
  // Returns kOk if any bytes were sent, or kLater if the buffer is empty or the socket would block.
  Io send(uint64_t now_ns);

  TransferTimeout receive_timeout, send_timeout;

 private:
  Socket socket_;
  bool may_send_ = true, may_receive_ = true, half_closed_ = false, broken_ = false;
  std::string input_, output_;
  size_t used_ = 0, sent_ = 0;  // offsets into input_ and output_
};

}  // namespace kvstore::net
