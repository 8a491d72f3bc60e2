// Ownership, parsing and printing of OpenSSL's objects.
#pragma once

#include <cstdint>
#include <memory>
#include <new>
#include <string>
#include <string_view>
#include <vector>

#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "base/status.hpp"

namespace kvstore::host::tls {

struct Free {
  void operator()(BIO* p) const { BIO_free(p); }
  void operator()(EVP_PKEY* p) const { EVP_PKEY_free(p); }
  void operator()(GENERAL_NAMES* p) const { GENERAL_NAMES_free(p); }
  void operator()(SSL* p) const { SSL_free(p); }
  void operator()(SSL_CTX* p) const { SSL_CTX_free(p); }
  void operator()(STACK_OF(X509) * p) const { sk_X509_free(p); }  // not its elements
  void operator()(X509* p) const { X509_free(p); }
  void operator()(X509_CRL* p) const { X509_CRL_free(p); }
  void operator()(X509_STORE* p) const { X509_STORE_free(p); }
  void operator()(X509_STORE_CTX* p) const { X509_STORE_CTX_free(p); }
};
template <typename T>
using Owned = std::unique_ptr<T, Free>;

// Takes the result of a function that fails only if memory runs out.
template <typename T>
Owned<T> own(T* pointer) {
  if (pointer == nullptr) throw std::bad_alloc();
  return Owned<T>(pointer);
}

// In a chain, the first certificate identifies its holder, and the others are its issuers.
using Certificates = std::vector<Owned<X509>>;

// Returns the reason for this thread's oldest OpenSSL error, and clears all errors.
std::string take_error();

// These parse PEM.  A damaged block is an error, and so is text without a block of the right kind.
// Errors start with `path`.
Result<Certificates> parse_certificates(std::string_view pem, const std::string& path);
Result<std::vector<Owned<X509_CRL>>> parse_crls(std::string_view pem, const std::string& path);
Result<Owned<EVP_PKEY>> parse_key(std::string_view pem, const std::string& path);

std::string to_pem(const Certificates& certificates);
std::string to_der(const X509* certificate);
// Parses concatenated certificates.  Returns none if one is malformed.
Certificates from_der(std::string_view der);

inline constexpr size_t kChainCertificatesMax = 10;
inline constexpr char kLongChainProblem[] =
    "the chain has more than 10 certificates: keep only the certificate and its issuers";
// Examines the body of a TLS Certificate message without parsing a certificate.  Returns why the
// chain would take too long to parse, or null.
const char* find_parsing_hazard(std::string_view message, bool is_tls_1_3) noexcept;

// Returns a SHA-256 of the public key and the subject. An issuer must match in both.
std::string key_id(const X509* certificate);
// Returns the contents of a memory BIO.
std::string_view contents(BIO* bio);
// Returns the subject in printable ASCII.
std::string subject_of(const X509* certificate);

// Times are seconds since the Unix epoch.  A malformed time is 0.
int64_t to_seconds(const ASN1_TIME* time);
inline int64_t not_after(const X509* certificate) {
  return to_seconds(X509_get0_notAfter(certificate));
}
inline int64_t lifetime(const X509* certificate) {
  return not_after(certificate) - to_seconds(X509_get0_notBefore(certificate));
}
// Returns a time such as "2027-01-31T12:00:00Z".
std::string time_text(int64_t seconds);

}  // namespace kvstore::host::tls
