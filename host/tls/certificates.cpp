#include "host/tls/certificates.hpp"

#include <ctime>

#include <fmt/core.h>
#include <openssl/err.h>
#include <openssl/pem.h>

#include "base/utc.hpp"
#include "seal/sha256.hpp"

namespace kvstore::host::tls {
namespace {

// Without this callback, OpenSSL would ask for a password on the terminal.
int no_password(char*, int, int, void*) {
  return -1;
}

Owned<BIO> reader(std::string_view text) {
  ERR_clear_error();
  return own(BIO_new_mem_buf(text.empty() ? "" : text.data(), static_cast<int>(text.size())));
}

template <typename T>
Result<std::vector<Owned<T>>> parse_all(T* (*read)(BIO*, T**, pem_password_cb*, void*),
                                        std::string_view pem, const std::string& path,
                                        const char* kind) {
  const Owned<BIO> bio = reader(pem);
  std::vector<Owned<T>> all;
  while (Owned<T> one{read(bio.get(), nullptr, no_password, nullptr)})
    all.push_back(std::move(one));
  const bool at_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
  const std::string reason = take_error();
  if (!at_end) {
    return invalid(
        fmt::format("{}: {} number {} is damaged or incomplete ({}); copy the file again", path,
                    kind, all.size() + 1, reason));
  }
  if (all.empty()) return invalid(fmt::format("{} contains no {}; use the PEM format", path, kind));
  return all;
}

// Removes a vector with a big-endian length from `input`, and returns as much of it as is present.
std::string_view take_vector(std::string_view* input, size_t length_bytes) {
  const std::string_view length = input->substr(0, length_bytes);
  size_t size = 0;
  for (const char byte : length) size = size << 8 | static_cast<unsigned char>(byte);
  const std::string_view content = input->substr(length.size(), size);
  input->remove_prefix(length.size() + content.size());
  return content;
}

}  // namespace

std::string take_error() {
  const char* reason = ERR_reason_error_string(ERR_peek_error());
  ERR_clear_error();
  return reason != nullptr ? reason : "unknown error";
}

Result<Certificates> parse_certificates(std::string_view pem, const std::string& path) {
  return parse_all(PEM_read_bio_X509, pem, path, "certificate");
}

Result<std::vector<Owned<X509_CRL>>> parse_crls(std::string_view pem, const std::string& path) {
  // etcd takes a single list in the DER format.
  const Owned<BIO> der = reader(pem);
  std::vector<Owned<X509_CRL>> single;
  if (single.emplace_back(d2i_X509_CRL_bio(der.get(), nullptr)) && BIO_eof(der.get()))
    return single;
  return parse_all(PEM_read_bio_X509_CRL, pem, path, "revocation list");
}

Result<Owned<EVP_PKEY>> parse_key(std::string_view pem, const std::string& path) {
  Owned<EVP_PKEY> key(PEM_read_bio_PrivateKey(reader(pem).get(), nullptr, no_password, nullptr));
  ERR_clear_error();
  if (key != nullptr) return key;
  return invalid(path + " contains no complete private key; use the PEM format without a password");
}

std::string to_pem(const Certificates& certificates) {
  const Owned<BIO> bio = own(BIO_new(BIO_s_mem()));
  for (const Owned<X509>& one : certificates) {
    if (PEM_write_bio_X509(bio.get(), one.get()) != 1) throw std::bad_alloc();
  }
  return std::string(contents(bio.get()));
}

std::string to_der(const X509* certificate) {
  const Owned<BIO> bio = own(BIO_new(BIO_s_mem()));
  if (i2d_X509_bio(bio.get(), certificate) != 1) throw std::bad_alloc();
  return std::string(contents(bio.get()));
}

Certificates from_der(std::string_view der) {
  Certificates all;
  const auto* at = reinterpret_cast<const unsigned char*>(der.data());
  for (const unsigned char* const end = at + der.size(); at != end;) {
    all.emplace_back(d2i_X509(nullptr, &at, end - at));
    if (all.back() == nullptr) {
      ERR_clear_error();
      return {};
    }
  }
  return all;
}

const char* find_parsing_hazard(std::string_view message, bool is_tls_1_3) noexcept {
  // OpenSSL computes square roots in the field of an explicit curve.  For a crafted field, this
  // takes 0.25 s per certificate.  Explicit curves contain one of these two object identifiers, and
  // RFC 5480 forbids them.
  for (const char* field_type : {"\x2a\x86\x48\xce\x3d\x01\x01", "\x2a\x86\x48\xce\x3d\x01\x02"}) {
    if (message.find(field_type) != message.npos) {
      return "the chain has a key with explicit curve parameters: use a named curve";
    }
  }
  if (is_tls_1_3) take_vector(&message, 1);  // the context of the request
  std::string_view list = take_vector(&message, 3);
  for (size_t count = 0; !list.empty(); ++count) {
    if (count == kChainCertificatesMax) return kLongChainProblem;
    take_vector(&list, 3);
    if (is_tls_1_3) take_vector(&list, 2);  // the extensions
  }
  return nullptr;
}

std::string key_id(const X509* certificate) {
  unsigned char hash[EVP_MAX_MD_SIZE];
  unsigned size = 0;
  if (X509_pubkey_digest(certificate, EVP_sha256(), hash, &size) != 1) throw std::bad_alloc();
  std::string both(reinterpret_cast<const char*>(hash), size);
  if (X509_NAME_digest(X509_get_subject_name(certificate), EVP_sha256(), hash, &size) != 1)
    throw std::bad_alloc();
  return seal::sha256(both.append(reinterpret_cast<const char*>(hash), size));
}

std::string_view contents(BIO* bio) {
  char* data = nullptr;
  const long size = BIO_get_mem_data(bio, &data);
  return {data, static_cast<size_t>(size)};
}

std::string subject_of(const X509* certificate) {
  constexpr size_t kSubjectBytesMax = 80;
  const Owned<BIO> bio = own(BIO_new(BIO_s_mem()));
  X509_NAME_print_ex(bio.get(), X509_get_subject_name(certificate), 0, XN_FLAG_RFC2253);
  return std::string(contents(bio.get()).substr(0, kSubjectBytesMax));
}

int64_t to_seconds(const ASN1_TIME* time) {
  std::tm parts{};
  return time != nullptr && ASN1_TIME_to_tm(time, &parts) == 1 ? ::timegm(&parts) : 0;
}

std::string time_text(int64_t seconds) {
  return format_utc(seconds).value_or("?");
}

}  // namespace kvstore::host::tls
