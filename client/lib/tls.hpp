// TLS for the HTTP client, the gRPC client and the load generator.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include <kvstore/client/result.hpp>
#include <kvstore/client/types.hpp>

#include <openssl/types.h>
#include <sys/types.h>

#include "endpoint.hpp"

struct ssl_session_st;

namespace kvstore::client {

// The certificates of a client, and the latest session ticket of each server.  Thread-safe.
class TlsContext {
 public:
  // Reads the files in `options`.  Errors: kInvalidArgument.
  static Result<std::shared_ptr<TlsContext>> create(const TlsOptions& options);
  // Returns a context that accepts any server.  It is only for showing a server's certificates.
  static std::shared_ptr<TlsContext> create_unverified();

 private:
  friend class TlsStream;
  using Ticket = std::shared_ptr<ssl_session_st>;

  // Reads the files if they have changed.
  std::optional<Error> load();
  // Returns a connection with the current files, and with the ticket of `server` if there is one.
  SSL* open(const std::string& server);
  void keep_ticket(const std::string& server, const SSL* ssl, const ssl_session_st* session);

  TlsOptions options_;
  bool verifies_ = true;
  std::mutex mutex_;
  std::shared_ptr<SSL_CTX> context_;  // null until it is needed, if there are no files
  std::vector<int64_t> file_stamps_;  // of the files in `context_`
  std::map<std::string, Ticket> tickets_;
};

// The client side of one TLS connection.  No method blocks.  One thread at a time may use it.
class TlsStream {
 public:
  enum class Protocol { kHttp1, kHttp2 };

  // Borrows `fd`, a connected socket.  The server's certificate must be valid for `server.host`.
  TlsStream(std::shared_ptr<TlsContext> context, int fd, const Endpoint& server, Protocol protocol);
  ~TlsStream();
  TlsStream(const TlsStream&) = delete;
  TlsStream& operator=(const TlsStream&) = delete;

  // These three fail like recv() and send(), with -1 and errno.  After EAGAIN, wait for events()
  // and repeat the call.  After any other error, error() has the reason.
  int handshake();
  // Returns 0 at the end of the stream.  Consumes session tickets.
  ssize_t read(char* buffer, size_t capacity);
  // The next call must begin with the bytes that were not taken.
  ssize_t write(const char* data, size_t bytes);

  // Returns true unless read() would fail with EAGAIN.
  bool has_input();
  // POLLIN or POLLOUT.
  short events() const { return events_; }
  // Returns true if input is buffered.  It does not make the socket readable.
  bool has_pending() const;
  const std::string& error() const { return error_; }
  // Returns true if the server refused the client's certificate, and therefore read no request.
  // With TLS 1.3, the refusal arrives after handshake() has succeeded.
  bool was_refused() const { return was_refused_; }
  // Returns the certificates that the server has sent, as PEM.
  std::string server_certificates() const;

 private:
  friend class TlsContext;
  struct Callbacks;
  int fail(int result);
  std::string explain(int reason) const;

  const std::shared_ptr<TlsContext> context_;
  const int fd_;
  const std::string host_, server_;
  const Protocol protocol_;
  SSL* ssl_ = nullptr;
  short events_ = 0;
  int socket_error_ = 0;
  bool at_end_ = false;
  bool has_read_ = false;
  bool was_refused_ = false;
  std::string error_;
};

}  // namespace kvstore::client
