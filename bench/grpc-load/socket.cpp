#include "socket.hpp"

#include <cerrno>
#include <stdexcept>
#include <system_error>

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <sys/socket.h>

namespace kvstore::bench {
namespace {

void check_tls(bool succeeded, const std::string& what) {
  if (!succeeded)
    throw std::runtime_error(what + ": " + ERR_error_string(ERR_get_error(), nullptr));
}

}  // namespace

std::shared_ptr<SSL_CTX> load_tls(const std::string& dir) {
  if (dir.empty()) return nullptr;
  std::shared_ptr<SSL_CTX> owner(SSL_CTX_new(TLS_client_method()), SSL_CTX_free);
  SSL_CTX* const tls = owner.get();
  const std::string ca = dir + "/ca.crt", chain = dir + "/client.crt", key = dir + "/client.key";
  check_tls(tls != nullptr && SSL_CTX_load_verify_file(tls, ca.c_str()) == 1, ca);
  check_tls(SSL_CTX_use_certificate_chain_file(tls, chain.c_str()) == 1, chain);
  check_tls(SSL_CTX_use_PrivateKey_file(tls, key.c_str(), SSL_FILETYPE_PEM) == 1, key);
  // Go's clients prefer this cipher.
  check_tls(SSL_CTX_set_ciphersuites(tls, "TLS_AES_128_GCM_SHA256") == 1, "cipher");
  const unsigned char protocols[] = {2, 'h', '2'};
  check_tls(SSL_CTX_set_alpn_protos(tls, protocols, sizeof protocols) == 0, "ALPN");
  SSL_CTX_set_verify(tls, SSL_VERIFY_PEER, nullptr);
  SSL_CTX_set_mode(tls, SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  // A larger buffer would be slower: OpenSSL 3.0 moves all that is left in it for each record.
  SSL_CTX_set_read_ahead(tls, 1);
  return owner;
}

Socket::Socket(uint16_t port, SSL_CTX* tls) : fd_(socket(AF_INET, SOCK_STREAM, 0)) {
  const std::string failure = "cannot connect to port " + std::to_string(port);
  const sockaddr_in address{AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}};
  const int on = 1;
  if (fd() < 0 || setsockopt(fd(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0 ||
      connect(fd(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
    throw std::system_error(errno, std::generic_category(), failure);
  }
  if (tls != nullptr) {
    tls_.reset(SSL_new(tls));
    check_tls(tls_ && SSL_set_fd(tls_.get(), fd()) == 1 && SSL_connect(tls_.get()) == 1, failure);
  }
  fcntl(fd(), F_SETFL, O_NONBLOCK);
}

std::optional<size_t> Socket::read(std::span<uint8_t> buffer) {
  return transferred(tls_ ? SSL_read(tls_.get(), buffer.data(), static_cast<int>(buffer.size()))
                          : recv(fd(), buffer.data(), buffer.size(), 0));
}

std::optional<size_t> Socket::write(std::string_view bytes) {
  return transferred(tls_ ? SSL_write(tls_.get(), bytes.data(), static_cast<int>(bytes.size()))
                          : send(fd(), bytes.data(), bytes.size(), 0));
}

std::optional<size_t> Socket::transferred(ssize_t result) const {
  if (result > 0) return result;
  if (!tls_) return result < 0 && errno == EAGAIN ? std::optional<size_t>(0) : std::nullopt;
  const int error = SSL_get_error(tls_.get(), static_cast<int>(result));
  if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE) return 0;
  ERR_clear_error();  // it would count for the other connections too
  return std::nullopt;
}

}  // namespace kvstore::bench
