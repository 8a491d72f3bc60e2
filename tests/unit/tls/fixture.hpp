// Certificates, services and connections for the tests of host/tls.
#pragma once

#include <ctime>
#include <filesystem>
#include <fstream>
#include <string>

#include <kvstore/sdk/tls.hpp>

#include <doctest/doctest.h>
#include <openssl/pem.h>
#include <sys/socket.h>
#include <unistd.h>

#include "host/tls/certificates.hpp"
#include "host/tls/service.hpp"
#include "support/temp_dir.hpp"

namespace kvstore::tls_test {

using host::TlsConfig;
using host::tls::own;
using host::tls::Owned;

inline constexpr long kDay = 24 * 3600;

struct Certificate {
  // `names` is OpenSSL's text for subjectAltName.  Without an issuer, this is a CA.
  Certificate(const std::vector<std::string>& common_names, const Certificate* issuer,
              const std::string& names = "", long days = 365) {
    static long serial = 0;
    X509* const x = x509.get();
    X509_set_version(x, X509_VERSION_3);
    ASN1_INTEGER_set(X509_get_serialNumber(x), ++serial);
    X509_gmtime_adj(X509_getm_notBefore(x), -kDay);
    X509_gmtime_adj(X509_getm_notAfter(x), days * kDay);
    X509_set_pubkey(x, key.get());
    for (const std::string& name : common_names) {
      REQUIRE(X509_NAME_add_entry_by_NID(X509_get_subject_name(x), NID_commonName,
                                         V_ASN1_UTF8STRING,
                                         reinterpret_cast<const unsigned char*>(name.data()),
                                         static_cast<int>(name.size()), -1, 0) == 1);
    }
    const Certificate& signer = issuer != nullptr ? *issuer : *this;
    X509_set_issuer_name(x, X509_get_subject_name(signer.x509.get()));
    extend(NID_basic_constraints, issuer != nullptr ? "CA:FALSE" : "CA:TRUE");
    if (!names.empty()) extend(NID_subject_alt_name, names.c_str());
    REQUIRE(X509_sign(x, signer.key.get(), EVP_sha256()) > 0);
  }

  void extend(int nid, const char* value) {
    X509_EXTENSION* extension = X509V3_EXT_conf_nid(nullptr, nullptr, nid, value);
    REQUIRE(X509_add_ext(x509.get(), extension, -1) == 1);
    X509_EXTENSION_free(extension);
  }

  // Writes STEM.crt and STEM.key.
  void write(const std::string& stem) const {
    PEM_write_bio_X509(own(BIO_new_file((stem + ".crt").c_str(), "w")).get(), x509.get());
    PEM_write_bio_PrivateKey(own(BIO_new_file((stem + ".key").c_str(), "w")).get(), key.get(),
                             nullptr, nullptr, 0, nullptr, nullptr);
    std::filesystem::permissions(stem + ".key", std::filesystem::perms(0600));
  }

  Owned<EVP_PKEY> key = own(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"));
  Owned<X509> x509 = own(X509_new());
};

inline const Certificate& ca() {
  static const Certificate one({"ca"}, nullptr, "", 3650);
  return one;
}

inline std::string uri(const std::string& path) {
  return "URI:spiffe://demo/kvstore/" + path;
}

// A loaded service of the cluster "demo".
struct Node {
  explicit Node(const std::string& name, TlsConfig config = {}, long days = 365)
      : certificate({name}, &ca(), uri("node/" + name), days),
        service((config.dir = dir.path(), config), "demo", name, nullptr) {
    ca().write(dir.path() + "/ca");
    certificate.write(dir.path() + "/node");
    REQUIRE(service.load().message() == "");
    plugin_host.ctx = const_cast<kvs_tls*>(service.table());
    plugin_host.get_extension = [](const kvs_host* h, const char*) noexcept -> const void* {
      return h->ctx;
    };
  }

  sdk::Tls tls(uint32_t role, std::initializer_list<std::string_view> protocols = {}) const {
    return {&plugin_host, role, protocols};
  }

  test::TempDir dir{"tls"};
  Certificate certificate;
  host::tls::Service service;
  kvs_host plugin_host{};
};

struct SocketPair {
  SocketPair() { REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds) == 0); }
  SocketPair(const SocketPair&) = delete;
  ~SocketPair() {
    for (const int fd : fds) ::close(fd);
  }

  int fds[2];
};

// A connection between two nodes.
struct Link {
  Link(const Node& from, const Node& to)
      : dialler(from.tls(KVS_TLS_PEERS, {"b", "a"}).dial(sockets.fds[0], "other.example")),
        acceptor(to.tls(KVS_TLS_PEERS, {"a", "b"}).accept(sockets.fds[1])) {}

  // Returns the acceptor's status.
  kvs_status shake_hands() {
    for (int round = 0; round < 3; ++round) {
      dialler.handshake();
      if (const sdk::TlsStep step = acceptor.handshake(); step.want == 0) return step.status;
    }
    return KVS_E_TIMEOUT;
  }

  SocketPair sockets;
  sdk::TlsSession dialler, acceptor;
};

}  // namespace kvstore::tls_test
