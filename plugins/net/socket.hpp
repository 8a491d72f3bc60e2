// A connected, non-blocking TCP socket, with or without TLS. All bytes of a connection pass through
// this class.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "net/server_tls.hpp"

namespace kvstore::net {

// Limits the output that the kernel holds for a client that does not read.  It is otherwise several
// MiB, and counts against the node's cgroup.
inline constexpr int kKernelUnsentBytes = 32 << 10;

// Owns the descriptor. One thread at a time.
//
// With TLS, the first byte from the client selects the protocol, and receive() runs the handshake.
// If TLS is required, a plain client gets the HTTP error tls_required, and its input is discarded.
class Socket {
 public:
  enum class Io : uint8_t {
    kOk,
    kLater,   // the call would block; wait for the next event
    kEnd,     // the peer has stopped sending
    kFailed,  // the connection is broken
  };

  explicit Socket(int fd);
  Socket(Socket&& other) noexcept;
  Socket& operator=(Socket&&) = delete;
  ~Socket();

  int fd() const { return fd_; }
  // Call it before any I/O. It has no effect if TLS is off.
  void offer_tls(const ServerTls* server);

  // On kOk, *got is at least 1. Throws sdk::Error if no TLS session can be started.
  Io receive(std::span<char> room, size_t* got);
  // On kOk, *sent is at least 1 and may be less than bytes.size(). The next call must begin with
  // the bytes that were not sent.
  Io send(std::string_view bytes, size_t* sent);
  void end_sending();
  // Returns true if the peer has stopped sending, even if some of its input is unread.
  bool is_half_closed() const;
  // Makes the kernel break an idle connection about two minutes after the peer has disappeared.
  void enable_keepalive() const;
  void close();

  // Returns true if a short receive() has left input that will raise no event.
  bool has_buffered_input() const { return tls_ != nullptr && tls_->has_input; }
  // Returns true if receive() must also be called when the socket becomes writable.
  bool is_handshake_blocked() const { return tls_ != nullptr && tls_->is_blocked; }

  // These are final once receive() has returned data.
  bool is_encrypted() const { return tls_ != nullptr && tls_->phase == Phase::kEstablished; }
  // Returns the identity in the client's certificate, or an empty string. Valid until destruction.
  std::string_view principal() const {
    return tls_ != nullptr ? tls_->principal : std::string_view();
  }

 private:
  enum class Phase : uint8_t { kFirstByte, kHandshake, kEstablished, kDiscarding };
  struct Tls {
    const ServerTls* server = nullptr;
    sdk::TlsSession session;
    std::string principal;
    Phase phase = Phase::kFirstByte;
    bool has_input = false, is_blocked = false;
  };

  Io receive_plain(std::span<char> room, int flags, size_t* got) const;
  Io send_plain(std::string_view bytes, size_t* sent) const;
  // These return kOk when the next phase begins.
  Io choose_protocol();
  Io shake_hands();
  Io decrypt(std::span<char> room, size_t* got);
  Io discard(std::span<char> room) const;

  int fd_;
  std::unique_ptr<Tls> tls_;  // null: plain
};

}  // namespace kvstore::net
