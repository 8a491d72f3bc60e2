// A connection to a port of 127.0.0.1, with or without TLS.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include <kvstore/sdk/file.hpp>

#include <openssl/ssl.h>

namespace kvstore::bench {

// Loads ca.crt, client.crt and client.key from `dir`.  Returns null if `dir` is empty.
std::shared_ptr<SSL_CTX> load_tls(const std::string& dir);

// Only the constructor blocks or throws.
class Socket {
 public:
  Socket(uint16_t port, SSL_CTX* tls);

  int fd() const { return fd_.get(); }
  bool has_tls() const { return tls_ != nullptr; }
  // These return the number of bytes, which may be 0, or nullopt if the connection has ended.
  std::optional<size_t> read(std::span<uint8_t> buffer);
  std::optional<size_t> write(std::string_view bytes);
  // Returns true if there is input that does not make fd() readable.
  bool has_buffered_input() const { return has_tls() && SSL_has_pending(tls_.get()) == 1; }

 private:
  std::optional<size_t> transferred(ssize_t result) const;

  sdk::Fd fd_;
  std::unique_ptr<SSL, void (*)(SSL*)> tls_{nullptr, SSL_free};
};

}  // namespace kvstore::bench
