#include "host/tls/session.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>

#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

#include <arpa/inet.h>
#include <openssl/err.h>
#include <sys/socket.h>

#include "host/tls/peer_host.hpp"

namespace kvstore::host::tls {
namespace {

constexpr size_t kRecordBytes = SSL3_RT_MAX_PLAIN_LENGTH;
// The plain bytes that one call of write() encrypts.
constexpr size_t kWriteBytesMax = 8 * kRecordBytes;
// Limits the alerts that wait for a side that provokes them and does not read.
constexpr size_t kOutputBytesMax = 2 * kWriteBytesMax;
// These limit the time of one call of read(), whatever the other side sends.
constexpr int kRecordsPerReadMax = 64;
constexpr int kControlMessagesPerReadMax = 32;
// A TLS extension from the range for private use.  Older nodes ignore it.  The standard extension
// certificate_authorities has only names, and a new CA often has the name of the old one.
constexpr unsigned kCaIdsExtension = 0xff4b;

Session* session_of(const SSL* ssl) {
  return static_cast<Session*>(SSL_get_app_data(ssl));
}

Session* session_of(BIO* bio) {
  return static_cast<Session*>(BIO_get_data(bio));
}

const unsigned char* as_bytes(const std::string& text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

// RFC 6066, section 3, does not allow addresses as server names.
bool is_host_name(const char* name) {
  in_addr address{};
  return *name != '\0' && std::strlen(name) <= TLSEXT_MAXLEN_host_name &&
         std::strchr(name, ':') == nullptr && ::inet_pton(AF_INET, name, &address) != 1;
}

// ERR_clear_error() visits every slot of the queue, even if it is empty.
void clear_errors() {
  if (ERR_peek_error() != 0) ERR_clear_error();
}

bool is_certificate_alert(int reason) {
  switch (reason - SSL_AD_REASON_OFFSET) {
    case SSL_AD_BAD_CERTIFICATE:
    case SSL_AD_UNSUPPORTED_CERTIFICATE:
    case SSL_AD_CERTIFICATE_REVOKED:
    case SSL_AD_CERTIFICATE_EXPIRED:
    case SSL_AD_CERTIFICATE_UNKNOWN:
    case SSL_AD_UNKNOWN_CA:
    case SSL_AD_CERTIFICATE_REQUIRED:
      return true;
    default:
      return false;
  }
}

}  // namespace

// ---- callbacks from OpenSSL

void Session::set_callbacks(SSL_CTX* context) {
  SSL_CTX_set_cert_verify_callback(
      context,
      [](X509_STORE_CTX* check, void*) {
        const void* ssl = X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx());
        return session_of(static_cast<const SSL*>(ssl))->on_verify(check);
      },
      nullptr);
  SSL_CTX_set_alpn_select_cb(
      context,
      [](SSL* ssl, const unsigned char** out, unsigned char* out_size, const unsigned char* offered,
         unsigned offered_size, void*) {
        const std::string& own = session_of(ssl)->protocols_;
        if (own.empty()) return SSL_TLSEXT_ERR_NOACK;
        const int result =
            SSL_select_next_proto(const_cast<unsigned char**>(out), out_size, as_bytes(own),
                                  static_cast<unsigned>(own.size()), offered, offered_size);
        return result == OPENSSL_NPN_NEGOTIATED ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_ALERT_FATAL;
      },
      nullptr);
  SSL_CTX_set_msg_callback(
      context, [](int is_sent, int, int type, const void* data, size_t size, SSL* ssl, void*) {
        Session* const session = session_of(ssl);
        if (type == SSL3_RT_HANDSHAKE || type == SSL3_RT_ALERT) ++session->control_messages_;
        if (type != SSL3_RT_HANDSHAKE || is_sent != 0) return;
        session->on_handshake_message({static_cast<char*>(const_cast<void*>(data)), size});
      });
}

void Session::announce_cas(SSL_CTX* context) {
  const auto add = [](SSL* ssl, unsigned, unsigned, const unsigned char** out, size_t* size, X509*,
                      size_t, int*, void*) {
    const std::string& ids = session_of(ssl)->context_->ca_ids();
    *out = as_bytes(ids);
    *size = ids.size();
    return 1;
  };
  const auto parse = [](SSL* ssl, unsigned, unsigned, const unsigned char* ids, size_t size, X509*,
                        size_t, int* alert, void*) {
    *alert = SSL_AD_INTERNAL_ERROR;
    return session_of(ssl)->context_->select_certificate(ssl, sdk::view({ids, size})) ? 1 : 0;
  };
  constexpr unsigned kMessages = SSL_EXT_CLIENT_HELLO | SSL_EXT_TLS1_3_CERTIFICATE_REQUEST;
  if (SSL_CTX_add_custom_ext(context, kCaIdsExtension, kMessages, add, nullptr, nullptr, parse,
                             nullptr) != 1) {
    throw std::bad_alloc();
  }
}

const BIO_METHOD* Session::bio_method() {
  static const BIO_METHOD* const method = [] {
    BIO_METHOD* made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "kvstore");
    if (made == nullptr) throw std::bad_alloc();
    BIO_meth_set_read_ex(made, [](BIO* bio, char* room, size_t size, size_t* got) {
      return session_of(bio)->on_bio_read(room, size, got);
    });
    BIO_meth_set_write_ex(made, [](BIO* bio, const char* data, size_t size, size_t* taken) {
      *taken = size;
      return session_of(bio)->on_bio_write(data, size);
    });
    BIO_meth_set_ctrl(made, [](BIO* bio, int command, long, void*) -> long {
      return command == BIO_CTRL_EOF ? session_of(bio)->socket_ended_ : command == BIO_CTRL_FLUSH;
    });
    return made;
  }();
  return method;
}

int Session::on_bio_read(char* room, size_t size, size_t* got) noexcept {
  BIO* const bio = SSL_get_rbio(ssl_.get());
  BIO_clear_retry_flags(bio);
  if (established_ && control_messages_ > kControlMessagesPerReadMax) return 0;
  if (!skip_recv_) {
    ssize_t n = 0;
    do {
      n = ::recv(fd_, room, size, MSG_DONTWAIT);
    } while (n < 0 && errno == EINTR);
    socket_ended_ = n == 0;
    if (n >= 0) {
      *got = static_cast<size_t>(n);
      socket_drained_ = *got < size;
      return n > 0 ? 1 : 0;
    }
    if (errno != EAGAIN) {
      socket_errno_ = errno;
      return 0;
    }
  }
  BIO_set_retry_read(bio);
  return 0;
}

int Session::on_bio_write(const char* data, size_t size) noexcept {
  if (output_.size() + size > kOutputBytesMax) return 0;
  return sdk::guard(nullptr, [&] { output_.append(data, size); }) == KVS_OK ? 1 : 0;
}

// OpenSSL parses all received certificates before it calls on_verify(), and no callback can
// refuse them earlier.  An unacceptable message is therefore overwritten in OpenSSL's input buffer,
// which makes the handshake fail at the first length.
void Session::on_handshake_message(std::span<char> message) noexcept {
  if (message.size() < SSL3_HM_HEADER_LENGTH || message[0] != SSL3_MT_CERTIFICATE) return;
  const std::span<char> body = message.subspan(SSL3_HM_HEADER_LENGTH);
  const char* const hazard =
      find_parsing_hazard({body.data(), body.size()}, SSL_version(ssl_.get()) == TLS1_3_VERSION);
  if (hazard == nullptr) return;
  std::fill(body.begin(), body.end(), '\xff');
  verdict_.error = X509_V_ERR_CERT_REJECTED;
  sdk::guard(nullptr, [&] { verdict_.problem = hazard; });
}

int Session::on_verify(X509_STORE_CTX* check) noexcept {
  const kvs_status status = sdk::guard(nullptr, [&] {
    // The list starts with the other side's own certificate.
    const STACK_OF(X509)* presented = X509_STORE_CTX_get0_untrusted(check);
    Certificates chain;
    std::string issuers;
    for (int i = 0; i < sk_X509_num(presented); ++i) {
      Owned<X509> one(sk_X509_value(presented, i));
      X509_up_ref(one.get());
      chain.push_back(std::move(one));
      if (i > 0) issuers += to_der(chain.back().get());
    }
    KVS_ASSERT(!chain.empty() && chain[0].get() == X509_STORE_CTX_get0_cert(check));
    verdict_ = context_->verify(side_, chain);
    chain_ = to_der(chain[0].get()) + issuers;
    // OpenSSL puts only the first certificate into a ticket.
    if (SSL_SESSION_set1_ticket_appdata(SSL_get_session(ssl_.get()), issuers.data(),
                                        issuers.size()) != 1) {
      throw std::bad_alloc();
    }
  });
  X509_STORE_CTX_set_error(check, status == KVS_OK ? verdict_.error : X509_V_ERR_OUT_OF_MEM);
  return status == KVS_OK && verdict_.ok() ? 1 : 0;
}

// ---- lifecycle

Session::Session(Registry* registry, const HandshakeMetrics* metrics, Side side, int fd,
                 const char* server_name, std::string protocols)
    : registry_(registry),
      metrics_(metrics),
      side_(side),
      fd_(fd),
      dialled_host_(side == Side::kDialledPeer ? server_name : ""),
      protocols_(std::move(protocols)),
      context_(registry->context()),
      entry_(registry, fd),
      ssl_(own(SSL_new(context_->ssl(role_of(side))))) {
  SSL* const ssl = ssl_.get();
  BIO* const bio = own(BIO_new(bio_method())).release();
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl, bio, bio);
  if (SSL_set_app_data(ssl, this) != 1) throw std::bad_alloc();
  if (side != Side::kDialledPeer) {
    SSL_set_accept_state(ssl);
    return;
  }
  SSL_set_connect_state(ssl);
  if (SSL_set_alpn_protos(ssl, as_bytes(protocols_), static_cast<unsigned>(protocols_.size())) !=
          0 ||
      (is_host_name(server_name) && SSL_set_tlsext_host_name(ssl, server_name) != 1)) {
    throw std::bad_alloc();
  }
}

Session::~Session() {
  shutdown();
  if (!established_ && failure_.ok()) metrics_->failed.add(1);
}

void Session::shutdown() noexcept {
  if (!established_ || !failure_.ok() || std::exchange(shut_down_, true)) return;
  SSL_shutdown(ssl_.get());
  ERR_clear_error();
  flush();
}

// ---- errors

void Session::fail(Code code, std::string message) {
  if (!failure_.ok()) return;
  failure_ = {code, std::move(message)};
  if (!established_) (code == Code::kUnauthenticated ? metrics_->refused : metrics_->failed).add(1);
}

void Session::fail_in_openssl() {
  const unsigned long error = ERR_peek_error();
  const int reason = ERR_GET_LIB(error) == ERR_LIB_SSL ? ERR_GET_REASON(error) : 0;
  const std::string text = take_error();
  if (!verdict_.ok()) {
    fail(Code::kUnauthenticated, verdict_.problem);
  } else if (reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE) {
    fail(Code::kUnauthenticated, "the other side sent no certificate");
  } else if (is_certificate_alert(reason)) {
    fail(Code::kUnauthenticated, "the other side refused this node's certificate: " + text);
  } else if (socket_errno_ != 0) {
    fail(Code::kUnreachable, std::strerror(socket_errno_));
  } else {
    fail(Code::kUnreachable, error == 0 ? "the connection was closed" : "TLS error: " + text);
  }
  flush();  // the alert
}

kvs_status Session::report(kvs_error* err) {
  return sdk::fail(err, static_cast<kvs_status>(failure_.code()), failure_.message(),
                   socket_errno_);
}

kvs_status Session::check_usable(kvs_error* err) {
  if (entry_.is_ended()) {
    fail(Code::kUnauthenticated, "the certificate of the other side is no longer valid");
  }
  if (!failure_.ok()) return report(err);
  return established_ ? KVS_OK : sdk::fail(err, KVS_E_INVALID, "the handshake is not complete");
}

// ---- handshake

kvs_status Session::handshake(kvs_tls_progress* out, kvs_error* err) {
  if (established_ || !failure_.ok()) return check_usable(err);
  ERR_clear_error();
  const int result = SSL_do_handshake(ssl_.get());
  if (result != 1 && SSL_get_error(ssl_.get(), result) != SSL_ERROR_WANT_READ) {
    fail_in_openssl();
  } else if (!flush()) {
    out->want = KVS_TLS_WANT_WRITE;
    if (socket_errno_ != 0) fail(Code::kUnreachable, std::strerror(socket_errno_));
  } else if (result != 1) {
    out->want = KVS_TLS_WANT_READ;
  } else if (verify_host() && admit()) {
    established_ = true;
    (SSL_session_reused(ssl_.get()) == 1 ? metrics_->resumed : metrics_->full).add(1);
    context_.reset();
    std::string().swap(chain_);
  }
  return failure_.ok() ? KVS_OK : report(err);
}

// This follows the handshake, so that only the holder of a valid key can cause a lookup.
bool Session::verify_host() {
  const TlsConfig& config = context_->config();
  if (side_ == Side::kClient || !config.verifies_hosts(side_ == Side::kDialledPeer)) return true;
  X509* const certificate = SSL_get0_peer_certificate(ssl_.get());
  const Status status = side_ == Side::kDialledPeer ? check_dialled_host(certificate, dialled_host_)
                                                    : check_source_host(certificate, fd_);
  if (!status.ok()) fail(status.code(), status.message());
  return status.ok();
}

void Session::restore_chain() {
  void* issuers = nullptr;
  size_t size = 0;
  SSL_SESSION_get0_ticket_appdata(SSL_get_session(ssl_.get()), &issuers, &size);
  chain_ = to_der(SSL_get0_peer_certificate(ssl_.get()));
  chain_ += std::string_view(static_cast<const char*>(issuers), size);
}

// Registers the connection.  The chain is verified again if it comes from a ticket, because it may
// have expired, and if the context has been replaced during the handshake.
bool Session::admit() {
  if (SSL_get0_peer_certificate(ssl_.get()) == nullptr) {
    KVS_ASSERT(side_ == Side::kClient);
    return true;
  }
  if (SSL_session_reused(ssl_.get()) == 1) {
    restore_chain();
  } else if (entry_.add(*context_, side_, chain_, verdict_)) {
    return true;
  }
  const Certificates chain = from_der(chain_);
  if (chain.empty()) throw std::bad_alloc();  // it has been parsed before
  do {
    context_ = registry_->context();
    verdict_ = context_->verify(side_, chain);
  } while (verdict_.ok() && !entry_.add(*context_, side_, chain_, verdict_));
  if (!verdict_.ok()) fail(Code::kUnauthenticated, verdict_.problem);
  return verdict_.ok();
}

std::string_view Session::protocol() const {
  const unsigned char* data = nullptr;
  unsigned size = 0;
  SSL_get0_alpn_selected(ssl_.get(), &data, &size);
  return sdk::view({data, size});
}

// ---- data

kvs_status Session::read(std::span<uint8_t> room, kvs_tls_progress* out, kvs_error* err) {
  if (const kvs_status status = check_usable(err); status != KVS_OK) return status;
  const size_t output_before = output_.size();
  control_messages_ = 0;
  socket_drained_ = wants_input_ = false;
  clear_errors();
  size_t bytes = 0;
  for (int i = 0; i < kRecordsPerReadMax && bytes < room.size() && !input_ended_; ++i) {
    size_t got = 0;
    const int result = SSL_read_ex(ssl_.get(), room.data() + bytes, room.size() - bytes, &got);
    const int error = SSL_get_error(ssl_.get(), result);
    if (control_messages_ > kControlMessagesPerReadMax) {
      ERR_clear_error();
      fail(Code::kUnreachable, "the other side sent too many TLS control messages");
      break;
    }
    if (result != 1) {
      wants_input_ = error == SSL_ERROR_WANT_READ;
      input_ended_ = error == SSL_ERROR_ZERO_RETURN;
      if (!wants_input_ && !input_ended_) fail_in_openssl();
      break;
    }
    bytes += got;
    skip_recv_ = socket_drained_;
  }
  skip_recv_ = false;
  if (output_.size() > output_before) flush();
  *out = {bytes, wants_input_ ? KVS_TLS_WANT_READ : KVS_TLS_WANT_NOTHING, 0};
  if (bytes != 0 || wants_input_) return KVS_OK;  // the next call reports an end or a failure
  return failure_.ok() ? sdk::fail(err, KVS_E_END, "the connection was closed") : report(err);
}

bool Session::has_pending_input() const {
  return input_ended_ || !failure_.ok() || (!wants_input_ && SSL_has_pending(ssl_.get()) == 1);
}

kvs_status Session::write(std::span<const kvs_slice> parts, kvs_tls_progress* out, kvs_error* err) {
  if (const kvs_status status = check_usable(err); status != KVS_OK) return status;
  if (shut_down_) return sdk::fail(err, KVS_E_INVALID, "the session has been shut down");
  if (unreported_ == 0) encrypt(parts);
  const bool flushed = failure_.ok() && flush();
  if (socket_errno_ != 0) fail(Code::kUnreachable, std::strerror(socket_errno_));
  if (!failure_.ok()) return report(err);
  if (!flushed) {
    out->want = KVS_TLS_WANT_WRITE;
    return KVS_OK;
  }
  size_t offered = 0;
  for (size_t i = 0; i < parts.size() && offered < unreported_; ++i) offered += parts[i].len;
  out->bytes = std::min(offered, unreported_);
  unreported_ -= out->bytes;
  return KVS_OK;
}

// Encrypts a prefix of the parts into output_.  All records but the last are full.
void Session::encrypt(std::span<const kvs_slice> parts) {
  constexpr size_t kRecordOverheadMax = 32;
  size_t total = 0;
  for (size_t i = 0; i < parts.size() && total < kWriteBytesMax; ++i) total += parts[i].len;
  total = std::min(total, kWriteBytesMax);
  output_.reserve(output_.size() + total + (total / kRecordBytes + 1) * kRecordOverheadMax);
  clear_errors();
  char joined[kRecordBytes];
  std::string_view rest;
  for (size_t next = 0; unreported_ < total;) {
    const size_t size = std::min(total - unreported_, kRecordBytes);
    while (rest.empty()) rest = sdk::view(parts[next++]);
    const char* record = rest.size() >= size ? rest.data() : joined;
    for (size_t filled = 0; filled < size;) {
      while (rest.empty()) rest = sdk::view(parts[next++]);
      const size_t n = std::min(rest.size(), size - filled);
      if (record == joined) std::memcpy(joined + filled, rest.data(), n);
      rest.remove_prefix(n);
      filled += n;
    }
    size_t written = 0;
    if (SSL_write_ex(ssl_.get(), record, size, &written) != 1) return fail_in_openssl();
    unreported_ += size;
  }
}

// Returns true if all output has been sent.  Sets socket_errno_ if the socket has failed.
bool Session::flush() noexcept {
  while (output_sent_ < output_.size()) {
    const ssize_t n = ::send(fd_, output_.data() + output_sent_, output_.size() - output_sent_,
                             MSG_DONTWAIT | MSG_NOSIGNAL);
    if (n >= 0) {
      output_sent_ += static_cast<size_t>(n);
    } else if (errno != EINTR) {
      if (errno != EAGAIN) socket_errno_ = errno;
      return false;
    }
  }
  std::string().swap(output_);
  output_sent_ = 0;
  return true;
}

}  // namespace kvstore::host::tls
