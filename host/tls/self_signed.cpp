#include "host/tls/self_signed.hpp"

#include <openssl/pem.h>

namespace kvstore::host::tls {
namespace {

PairFiles generate_pair() {
  constexpr int kDays = 100 * 365;
  const Owned<EVP_PKEY> key = own(EVP_EC_gen("P-256"));
  Certificates chain;
  X509* const made = chain.emplace_back(own(X509_new())).get();
  X509_NAME* const subject = X509_get_subject_name(made);
  const auto* const name = reinterpret_cast<const unsigned char*>("kvstore");
  const Owned<BIO> pem = own(BIO_new(BIO_s_secmem()));
  const bool ok =
      X509_set_version(made, X509_VERSION_3) == 1 &&
      ASN1_INTEGER_set(X509_get_serialNumber(made), 1) == 1 &&
      X509_NAME_add_entry_by_txt(subject, "O", MBSTRING_ASC, name, -1, -1, 0) == 1 &&
      X509_set_issuer_name(made, subject) == 1 && X509_set_pubkey(made, key.get()) == 1 &&
      X509_time_adj_ex(X509_getm_notBefore(made), -1, 0, nullptr) != nullptr &&
      X509_time_adj_ex(X509_getm_notAfter(made), kDays, 0, nullptr) != nullptr &&
      X509_sign(made, key.get(), EVP_sha256()) > 0 &&
      PEM_write_bio_PrivateKey(pem.get(), key.get(), nullptr, nullptr, 0, nullptr, nullptr) == 1;
  if (!ok) throw std::bad_alloc();
  return {{"the self-signed certificate", to_pem(chain)}, "its key", Secret(contents(pem.get()))};
}

}  // namespace

PairFiles self_signed_pair() {
  static const PairFiles pair = generate_pair();
  return {pair.cert, pair.key_path, Secret(pair.key.view())};
}

}  // namespace kvstore::host::tls
