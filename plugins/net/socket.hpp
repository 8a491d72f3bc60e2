// A connected, non-blocking TCP socket. All bytes of a connection pass through this class.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <utility>

namespace kvstore::net {

// Owns the descriptor. One thread at a time.
class Socket {
 public:
  enum class Io : uint8_t {
    kOk,
    kLater,   // the call would block; wait for the next event
    kEnd,     // the peer has stopped sending
    kFailed,  // the connection is broken
  };

  explicit Socket(int fd) : fd_(fd) {}
  Socket(Socket&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  Socket& operator=(Socket&&) = delete;
  ~Socket() { close(); }

  int fd() const { return fd_; }

  // On kOk, *got is at least 1.
  Io receive(std::span<char> room, size_t* got) const;
  // On kOk, *sent is at least 1 and may be less than bytes.size().
  Io send(std::string_view bytes, size_t* sent) const;
  void end_sending() const;
  // Makes the kernel break an idle connection about two minutes after the peer has disappeared.
  void enable_keepalive() const;
  void close();

 private:
  int fd_;
};

}  // namespace kvstore::net
