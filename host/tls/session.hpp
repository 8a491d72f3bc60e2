// One TLS connection.  kvstore/abi/tls.h describes the functions.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>

#include <kvstore/abi/tls.h>

#include "host/tls/registry.hpp"
#include "plugin/metric.hpp"

namespace kvstore::host::tls {

// The series of kvstore_tls_handshakes_total for one role.
struct HandshakeMetrics {
  plugin::Metric full, resumed, refused, failed;
};

// OpenSSL writes into a buffer of the session, which is then sent with one system call.  An idle
// session has no buffers.
//
// Concurrency: one thread at a time.
class Session {
 public:
  // Connects an OpenSSL context to the sessions that will use it.
  static void set_callbacks(SSL_CTX* ssl);
  // Makes both sides send their Context::ca_ids() before the other selects its certificate.
  static void announce_cas(SSL_CTX* ssl);

  // `protocols` is in the wire format of ALPN.  `server_name` is used for kDialledPeer.
  Session(Registry* registry, const HandshakeMetrics* metrics, Side side, int fd,
          const char* server_name, std::string protocols);
  Session(const Session&) = delete;
  ~Session();

  kvs_status handshake(kvs_tls_progress* out, kvs_error* err);
  kvs_status read(std::span<uint8_t> room, kvs_tls_progress* out, kvs_error* err);
  kvs_status write(std::span<const kvs_slice> parts, kvs_tls_progress* out, kvs_error* err);
  void shutdown() noexcept;

  bool is_established() const { return established_; }
  bool has_pending_input() const;
  std::string_view protocol() const;
  const std::string& principal() const { return verdict_.principal; }

 private:
  static const BIO_METHOD* bio_method();
  int on_bio_read(char* room, size_t size, size_t* got) noexcept;
  int on_bio_write(const char* data, size_t size) noexcept;
  void on_handshake_message(std::span<char> message) noexcept;
  int on_verify(X509_STORE_CTX* check) noexcept;

  bool verify_host();
  bool admit();
  void restore_chain();
  void encrypt(std::span<const kvs_slice> parts);
  bool flush() noexcept;
  kvs_status check_usable(kvs_error* err);
  void fail(Code code, std::string message);
  void fail_in_openssl();
  kvs_status report(kvs_error* err);

  Registry* const registry_;
  const HandshakeMetrics* const metrics_;
  const Side side_;
  const int fd_;
  const std::string dialled_host_;
  const std::string protocols_;
  std::shared_ptr<const Context> context_;  // during the handshake
  std::string chain_;                       // of the other side, as DER; during the handshake
  Verdict verdict_;
  Status failure_;
  int socket_errno_ = 0;

  std::string output_;        // ciphertext
  size_t output_sent_ = 0;    // offset into output_
  size_t unreported_ = 0;     // plain bytes that are encrypted, but not yet reported as taken
  int control_messages_ = 0;  // in the current call of read()

  bool established_ = false;
  bool shut_down_ = false;
  bool socket_drained_ = false;  // the last recv() was short
  bool skip_recv_ = false;       // the next one would probably find nothing
  bool socket_ended_ = false;    // recv() has returned 0
  bool input_ended_ = false;     // all input has been decrypted
  bool wants_input_ = false;     // the buffered input is not a complete record

  Registry::Entry entry_;
  Owned<SSL> ssl_;
};

}  // namespace kvstore::host::tls
