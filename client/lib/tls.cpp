#include "tls.hpp"

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstring>
#include <filesystem>
#include <new>
#include <system_error>

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/x509_rules.hpp"

namespace kvstore::client {
namespace {

using SslContext = std::shared_ptr<SSL_CTX>;

// More than the configured servers and the discovered leaders of a client.
constexpr size_t kTicketsMax = 128;

Error file_failure(const std::string& file, const std::string& problem) {
  ERR_clear_error();
  const bool is_readable = ::access(file.c_str(), R_OK) == 0;
  return {ErrorKind::kInvalidArgument, "invalid_argument",
          file + ": " + (is_readable ? problem : std::generic_category().message(errno))};
}

// The result changes when a file is replaced or written.
std::vector<int64_t> stamps_of(const TlsOptions& options) {
  std::vector<int64_t> out;
  for (const std::string* file :
       {&options.ca_file, &options.cert_file, &options.key_file, &options.crl_file}) {
    struct stat status {};
    if (!file->empty()) static_cast<void>(::stat(file->c_str(), &status));
    out.insert(out.end(), {static_cast<int64_t>(status.st_ino), status.st_size,
                           status.st_mtim.tv_sec, status.st_mtim.tv_nsec});
  }
  return out;
}

Result<SslContext> load_context(const TlsOptions& options) {
  // OpenSSL would search a file of any size for its first block.
  for (const std::string* file :
       {&options.ca_file, &options.cert_file, &options.key_file, &options.crl_file}) {
    struct stat status {};
    if (::stat(file->c_str(), &status) == 0 &&
        (status.st_size > 16 << 20 || S_ISCHR(status.st_mode)))
      return file_failure(*file, "has more than 16 MiB");
  }
  const SslContext owner(SSL_CTX_new(TLS_client_method()), SSL_CTX_free);
  SSL_CTX* context = owner.get();
  if (context == nullptr) throw std::bad_alloc();
  SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
  SSL_CTX_set_security_level(context, std::max(2, SSL_CTX_get_security_level(context)));
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION);
  SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  SSL_CTX_set_read_ahead(context, 1);  // one system call for a record, instead of two
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_CLIENT | SSL_SESS_CACHE_NO_INTERNAL);
  // Without this, OpenSSL prompts for the passphrase of an encrypted key.
  SSL_CTX_set_default_passwd_cb(context, [](char*, int, int, void*) { return 0; });
  if (options.ca_file.empty()) {
    if (!options.configure) SSL_CTX_set_default_verify_paths(context);
  } else if (SSL_CTX_load_verify_file(context, options.ca_file.c_str()) != 1) {
    return file_failure(options.ca_file, "not a CA certificate in PEM format");
  }
  X509_STORE* store = SSL_CTX_get_cert_store(context);
  x509::use_go_rules(store);
  X509_STORE_set_verify_cb(store, x509::verify_as_go<XKU_SSL_SERVER>);
  if (!options.crl_file.empty() && !options.awaits_crl) {
    X509_LOOKUP* lookup = X509_STORE_add_lookup(store, X509_LOOKUP_file());
    if (lookup == nullptr) throw std::bad_alloc();
    if (X509_load_crl_file(lookup, options.crl_file.c_str(), X509_FILETYPE_PEM) <= 0) {
      return file_failure(options.crl_file, "not a revocation list in PEM format");
    }
    X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK);
  }
  if (options.cert_file.empty()) return owner;
  if (SSL_CTX_use_certificate_chain_file(context, options.cert_file.c_str()) != 1) {
    return file_failure(options.cert_file, "not a usable certificate in PEM format");
  }
  if (SSL_CTX_use_PrivateKey_file(context, options.key_file.c_str(), SSL_FILETYPE_PEM) != 1 ||
      SSL_CTX_check_private_key(context) != 1) {
    return file_failure(options.key_file, "not the unencrypted key of " + options.cert_file);
  }
  return owner;
}

std::string explain_verification(long result, const std::string& host) {
  switch (result) {
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
      return "the server's certificate is not valid for '" + host +
             "': use a host that 'kvstore-client cert show URL' lists";
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
      return "the server's certificate is signed by an unknown CA: pass the directory with the "
             "cluster's ca.crt as --tls";
    default:
      return std::string("the server's certificate is not acceptable: ") +
             X509_verify_cert_error_string(result);
  }
}

bool is_certificate_alert(int reason) {
  constexpr int kAlerts[] = {
      SSL_AD_BAD_CERTIFICATE,     SSL_AD_UNSUPPORTED_CERTIFICATE, SSL_AD_CERTIFICATE_REVOKED,
      SSL_AD_CERTIFICATE_EXPIRED, SSL_AD_CERTIFICATE_UNKNOWN,     SSL_AD_UNKNOWN_CA,
      SSL_AD_DECRYPT_ERROR,       SSL_AD_CERTIFICATE_REQUIRED,    SSL_AD_HANDSHAKE_FAILURE};
  return std::ranges::count(kAlerts, reason - SSL_AD_REASON_OFFSET) != 0;
}

int clamp_to_int(size_t bytes) {
  return static_cast<int>(std::min<size_t>(bytes, INT_MAX));
}

}  // namespace

TlsOptions TlsOptions::of_directory(const std::string& directory) {
  const auto path = [&](const char* name) { return std::filesystem::path(directory) / name; };
  const auto exists = [&](const char* name) { return ::access(path(name).c_str(), F_OK) == 0; };
  TlsOptions out;
  out.ca_file = path("ca.crt");
  if (exists("client.crt") || exists("client.key")) {
    out.cert_file = path("client.crt");
    out.key_file = path("client.key");
  }
  out.crl_file = path("crl.pem");
  out.awaits_crl = !exists("crl.pem");
  return out;
}

// OpenSSL's own socket I/O would block, and raise SIGPIPE.
struct TlsStream::Callbacks {
  static int on_read(BIO* bio, char* buffer, int capacity) {
    auto& stream = *static_cast<TlsStream*>(BIO_get_data(bio));
    const ssize_t got = ::recv(stream.fd_, buffer, static_cast<size_t>(capacity), MSG_DONTWAIT);
    stream.at_end_ = got == 0;
    return finish(bio, got, BIO_FLAGS_READ);
  }

  static int on_write(BIO* bio, const char* data, int bytes) {
    const int fd = static_cast<TlsStream*>(BIO_get_data(bio))->fd_;
    return finish(bio, ::send(fd, data, static_cast<size_t>(bytes), MSG_DONTWAIT | MSG_NOSIGNAL),
                  BIO_FLAGS_WRITE);
  }

  static int finish(BIO* bio, ssize_t result, int direction) {
    const int error = result < 0 ? errno : 0;
    BIO_clear_retry_flags(bio);
    if (error == EAGAIN || error == EINTR) {
      BIO_set_flags(bio, direction | BIO_FLAGS_SHOULD_RETRY);
    } else if (error != 0) {
      static_cast<TlsStream*>(BIO_get_data(bio))->socket_error_ = error;
    }
    return static_cast<int>(result);
  }

  static const BIO_METHOD* socket_method() {
    static const BIO_METHOD* const method = [] {
      BIO_METHOD* out = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "kvstore socket");
      if (out == nullptr) throw std::bad_alloc();
      BIO_meth_set_read(out, on_read);
      BIO_meth_set_write(out, on_write);
      BIO_meth_set_ctrl(out, [](BIO*, int command, long, void*) -> long {
        return command == BIO_CTRL_FLUSH ? 1 : 0;
      });
      return out;
    }();
    return method;
  }

  static int on_ticket(SSL* ssl, SSL_SESSION* session) {
    const auto& stream = *static_cast<TlsStream*>(SSL_get_app_data(ssl));
    stream.context_->keep_ticket(stream.server_, ssl, session);
    return 0;
  }
};

Result<std::shared_ptr<TlsContext>> TlsContext::create(const TlsOptions& options) {
  if (options.cert_file.empty() != options.key_file.empty()) {
    return Error{ErrorKind::kInvalidArgument, "invalid_argument",
                 "a client certificate needs both cert_file and key_file"};
  }
  auto out = std::make_shared<TlsContext>();
  out->options_ = options;
  if (options.empty()) return out;
  if (auto error = out->load()) return *error;
  return out;
}

std::optional<Error> TlsContext::load() {
  auto stamps = stamps_of(options_);
  if (options_.awaits_crl && ::access(options_.crl_file.c_str(), F_OK) == 0) {
    options_.awaits_crl = false;
    file_stamps_.clear();
  }
  if (context_ && stamps == file_stamps_) return std::nullopt;
  const auto context = load_context(options_);
  if (!context) return context.error();
  if (options_.configure && !options_.configure(context->get())) {
    ERR_clear_error();
    return Error{ErrorKind::kInvalidArgument, "invalid_argument", "TlsOptions::configure failed"};
  }
  context_ = *context;
  SSL_CTX_sess_set_new_cb(context_.get(), TlsStream::Callbacks::on_ticket);
  file_stamps_ = std::move(stamps);
  tickets_.clear();
  return std::nullopt;
}

std::shared_ptr<TlsContext> TlsContext::create_unverified() {
  auto out = std::make_shared<TlsContext>();
  out->verifies_ = false;
  return out;
}

SSL* TlsContext::open(const std::string& server) {
  const std::lock_guard lock(mutex_);
  // Loading fails while the files are being replaced.  The old ones then stay in use.
  static_cast<void>(load());
  SSL* ssl = SSL_new(context_.get());
  if (ssl == nullptr) throw std::bad_alloc();
  SSL_set_verify(ssl, verifies_ ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, nullptr);
  if (const auto found = tickets_.find(server); found != tickets_.end()) {
    // Each connection gets a copy, because OpenSSL invalidates a session after one use.
    const Ticket copy(SSL_SESSION_dup(found->second.get()), SSL_SESSION_free);
    SSL_set_session(ssl, copy.get());
  }
  return ssl;
}

void TlsContext::keep_ticket(const std::string& server, const SSL* ssl,
                             const SSL_SESSION* session) {
  Ticket copy(SSL_SESSION_dup(session), SSL_SESSION_free);
  const std::lock_guard lock(mutex_);
  // A ticket of a connection from before a reload would bring the old certificates back.
  if (!copy || SSL_get_SSL_CTX(ssl) != context_.get()) return;
  if (tickets_.size() >= kTicketsMax && !tickets_.contains(server)) {
    tickets_.erase(tickets_.begin());
  }
  tickets_[server] = std::move(copy);
}

TlsStream::TlsStream(std::shared_ptr<TlsContext> context, int fd, const Endpoint& server,
                     Protocol protocol)
    : context_(std::move(context)),
      fd_(fd),
      host_(server.host.substr(0, server.host.find('%'))),  // without an IPv6 zone
      server_(server.url()),
      protocol_(protocol),
      ssl_(context_->open(server_)) {
  const std::string_view alpn = protocol == Protocol::kHttp2 ? "\x02h2" : "\x08http/1.1";
  X509_VERIFY_PARAM* checks = SSL_get0_param(ssl_);
  X509_VERIFY_PARAM_set_hostflags(
      checks, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
  // An IP address is not sent as the server name (RFC 6066, section 3).
  const bool has_host = X509_VERIFY_PARAM_set1_ip_asc(checks, host_.c_str()) == 1 ||
                        (X509_VERIFY_PARAM_set1_host(checks, host_.c_str(), 0) == 1 &&
                         SSL_set_tlsext_host_name(ssl_, host_.c_str()) == 1);
  BIO* socket = BIO_new(Callbacks::socket_method());
  if (socket != nullptr) {
    BIO_set_data(socket, this);
    BIO_set_init(socket, 1);
    SSL_set_bio(ssl_, socket, socket);
  }
  if (!has_host || socket == nullptr || SSL_set_app_data(ssl_, this) != 1 ||
      SSL_set_alpn_protos(ssl_, reinterpret_cast<const unsigned char*>(alpn.data()),
                          static_cast<unsigned>(alpn.size())) != 0) {
    error_ = "cannot start TLS with '" + host_ + "'";
  }
}

TlsStream::~TlsStream() {
  if (error_.empty() && SSL_is_init_finished(ssl_) == 1) SSL_shutdown(ssl_);
  SSL_free(ssl_);
  ERR_clear_error();
}

int TlsStream::handshake() {
  ERR_clear_error();
  const int result = error_.empty() ? SSL_connect(ssl_) : -1;
  if (result != 1) return fail(result);
  const unsigned char* selected = nullptr;
  unsigned selected_bytes = 0;
  SSL_get0_alpn_selected(ssl_, &selected, &selected_bytes);
  if (protocol_ == Protocol::kHttp1 || selected_bytes != 0) return 0;
  error_ = "the server does not offer HTTP/2 (is this the gRPC port?)";
  return fail(-1);
}

ssize_t TlsStream::read(char* buffer, size_t capacity) {
  if (!error_.empty()) return fail(-1);
  ERR_clear_error();
  const int got = SSL_read(ssl_, buffer, clamp_to_int(capacity));
  has_read_ = has_read_ || got > 0;
  if (got > 0) return got;
  // HTTP and gRPC detect a truncated response, so a missing close_notify is not an error.
  if (at_end_ || SSL_get_error(ssl_, got) == SSL_ERROR_ZERO_RETURN) return 0;
  return fail(got);
}

ssize_t TlsStream::write(const char* data, size_t bytes) {
  if (!error_.empty()) return fail(-1);
  if (socket_error_ == 0) {
    ERR_clear_error();
    const int sent = SSL_write(ssl_, data, clamp_to_int(bytes));
    if (sent > 0) return sent;
    if (socket_error_ == 0) return fail(sent);
  }
  // The server may have sent a response or an alert before it closed, so read() stays usable.
  ERR_clear_error();
  errno = socket_error_;
  return -1;
}

bool TlsStream::has_input() {
  if (!error_.empty()) return true;
  ERR_clear_error();
  char byte = 0;
  const int got = SSL_peek(ssl_, &byte, 1);
  if (got > 0 || at_end_ || SSL_get_error(ssl_, got) == SSL_ERROR_ZERO_RETURN) return true;
  fail(got);
  return errno != EAGAIN;
}

bool TlsStream::has_pending() const {
  return SSL_has_pending(ssl_) == 1;
}

// Classifies the result of an unsuccessful OpenSSL call.  Returns -1 and sets errno.
int TlsStream::fail(int result) {
  if (error_.empty()) {
    const int kind = SSL_get_error(ssl_, result);
    if (kind == SSL_ERROR_WANT_READ || kind == SSL_ERROR_WANT_WRITE) {
      events_ = kind == SSL_ERROR_WANT_READ ? POLLIN : POLLOUT;
      errno = EAGAIN;
      return -1;
    }
    const int reason = kind == SSL_ERROR_SSL ? ERR_GET_REASON(ERR_peek_last_error()) : 0;
    was_refused_ = !has_read_ && is_certificate_alert(reason);
    error_ = explain(reason);
    ERR_clear_error();
  }
  errno = EPROTO;
  return -1;
}

std::string TlsStream::explain(int reason) const {
  if (reason == SSL_R_CERTIFICATE_VERIFY_FAILED) {
    return explain_verification(SSL_get_verify_result(ssl_), host_);
  }
  if (reason == SSL_R_WRONG_VERSION_NUMBER) return "the server does not speak TLS: use http://";
  if (reason == 0) {
    return SSL_is_init_finished(ssl_) == 1 || has_read_
               ? "connection reset by the server"
               : "connection closed during the TLS handshake (does this port use TLS?)";
  }
  const char* text = ERR_reason_error_string(ERR_peek_last_error());
  const std::string detail = text != nullptr ? text : "unknown error";
  if (!was_refused_) return "TLS failed: " + detail;
  if (SSL_get_certificate(ssl_) != nullptr) {
    return "the server refused the client certificate (" + detail +
           "): check it with 'kvstore-client cert show'";
  }
  return "the server requires a client certificate (" + detail +
         "): pass a directory with client.crt and client.key as --tls";
}

std::string TlsStream::server_certificates() const {
  const std::unique_ptr<BIO, decltype(&BIO_free)> out(BIO_new(BIO_s_mem()), BIO_free);
  if (!out) throw std::bad_alloc();
  const auto* chain = SSL_get_peer_cert_chain(ssl_);
  for (int i = 0; i < sk_X509_num(chain); ++i) {
    PEM_write_bio_X509(out.get(), sk_X509_value(chain, i));
  }
  char* data = nullptr;
  const long bytes = BIO_get_mem_data(out.get(), &data);
  return bytes > 0 ? std::string(data, static_cast<size_t>(bytes)) : std::string();
}

}  // namespace kvstore::client
