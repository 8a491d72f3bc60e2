#include "x509.hpp"

#include <algorithm>

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "base/hex.hpp"

namespace kvstore::cert {
namespace {

constexpr long kAuthoritySeconds = 3650L * 24 * 3600;
// Validity begins this long before the time of issue, because clocks differ.
constexpr long kBackdateSeconds = 3600;

void check(bool succeeded) {
  if (succeeded) return;
  const char* reason = ERR_reason_error_string(ERR_peek_last_error());
  ERR_clear_error();
  throw Failure(std::string("OpenSSL failed: ") + (reason != nullptr ? reason : "no reason given"));
}

template <typename T>
std::shared_ptr<T> own(T* object, void (*destroy)(T*)) {
  check(object != nullptr);
  return {object, destroy};
}

std::string_view text_of(const ASN1_STRING* text) {
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)),
          static_cast<size_t>(ASN1_STRING_length(text))};
}

bool is_ip_address(const std::string& text) {
  in6_addr address{};
  return ::inet_pton(AF_INET, text.c_str(), &address) == 1 ||
         ::inet_pton(AF_INET6, text.c_str(), &address) == 1;
}

template <typename Write>
std::string capture(Write write) {
  const auto out = own(BIO_new(BIO_s_mem()), BIO_free_all);
  check(write(out.get()) == 1);
  char* data = nullptr;
  const long bytes = BIO_get_mem_data(out.get(), &data);
  return {data, static_cast<size_t>(bytes)};
}

// Returns all objects of one type.  A damaged object is an error, even after good ones.
template <typename T>
std::vector<std::shared_ptr<T>> parse_all(std::string_view pem, const std::string& failure,
                                          T* (*read)(BIO*, T**, pem_password_cb*, void*),
                                          void (*destroy)(T*)) {
  if (pem.empty()) throw Failure(failure);
  const auto in = own(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), BIO_free_all);
  std::vector<std::shared_ptr<T>> out;
  while (T* object = read(in.get(), nullptr, nullptr, nullptr)) out.emplace_back(object, destroy);
  const bool at_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
  ERR_clear_error();
  if (out.empty() || !at_end) throw Failure(failure);
  return out;
}

void add_name(X509* certificate, int nid, const std::string& text) {
  check(X509_NAME_add_entry_by_NID(X509_get_subject_name(certificate), nid, MBSTRING_UTF8,
                                   reinterpret_cast<const unsigned char*>(text.c_str()), -1, -1,
                                   0) == 1);
}

std::string name_of(const X509_NAME* name, int nid) {
  const int index = X509_NAME_get_index_by_NID(name, nid, -1);
  if (index < 0) return {};
  return std::string(text_of(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, index))));
}

// `value` has the syntax of x509v3_config(5).
void add_extension(X509* certificate, X509* issuer, int nid, const std::string& value) {
  X509V3_CTX context{};
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  const auto extension =
      own(X509V3_EXT_conf_nid(nullptr, &context, nid, value.c_str()), X509_EXTENSION_free);
  check(X509_add_ext(certificate, extension.get(), -1) == 1);
}

// Returns an unsigned certificate with a random serial number.
Certificate start_certificate(const Key& key, long seconds) {
  Certificate out = own(X509_new(), X509_free);
  const auto serial = own(BN_new(), BN_free);
  check(X509_set_version(out.get(), X509_VERSION_3) == 1 &&
        BN_rand(serial.get(), 127, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
        BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(out.get())) != nullptr &&
        X509_gmtime_adj(X509_getm_notBefore(out.get()), -kBackdateSeconds) != nullptr &&
        X509_gmtime_adj(X509_getm_notAfter(out.get()), seconds) != nullptr &&
        X509_set_pubkey(out.get(), key.get()) == 1);
  add_extension(out.get(), out.get(), NID_subject_key_identifier, "hash");
  return out;
}

void sign(X509* certificate, const Authority& authority) {
  X509* issuer = authority.certificate.get();
  check(X509_set_issuer_name(certificate, X509_get_subject_name(issuer)) == 1);
  add_extension(certificate, issuer, NID_authority_key_identifier, "keyid:always");
  check(X509_sign(certificate, authority.key.get(), EVP_sha256()) > 0);
}

std::time_t time_of(const ASN1_TIME* time) {
  std::tm parts{};
  check(ASN1_TIME_to_tm(time, &parts) == 1);
  return ::timegm(&parts);
}

void add_alternative_name(const GENERAL_NAME& name, Description* out) {
  if (name.type == GEN_DNS) out->hosts.emplace_back(text_of(name.d.dNSName));
  if (name.type == GEN_URI) {
    const std::string_view uri = text_of(name.d.uniformResourceIdentifier);
    if (uri.starts_with("spiffe://")) out->uri = uri;
  }
  if (name.type != GEN_IPADD) return;
  const std::string_view bytes = text_of(name.d.iPAddress);
  if (bytes.size() != sizeof(in_addr) && bytes.size() != sizeof(in6_addr)) return;
  char text[INET6_ADDRSTRLEN] = "";
  ::inet_ntop(bytes.size() == sizeof(in_addr) ? AF_INET : AF_INET6, bytes.data(), text,
              sizeof text);
  out->hosts.emplace_back(text);
}

}  // namespace

Key make_key() {
  return own(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"), EVP_PKEY_free);
}

Authority make_authority(const std::string& cluster) {
  Authority out;
  out.key = make_key();
  out.certificate = start_certificate(out.key, kAuthoritySeconds);
  X509* self = out.certificate.get();
  add_name(self, NID_organizationName, cluster);
  // The two CAs of a rotation need different names.
  const std::string_view serial = text_of(X509_get0_serialNumber(self));
  add_name(self, NID_commonName, "kvstore CA " + to_hex(serial.substr(0, 4)));
  add_extension(self, self, NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
  add_extension(self, self, NID_key_usage, "critical,keyCertSign,cRLSign");
  add_extension(self, self, NID_subject_alt_name, "URI:spiffe://" + cluster);
  sign(self, out);
  return out;
}

Certificate issue(const Authority& authority, const Subject& subject, const Key& key,
                  std::chrono::seconds ttl) {
  const Description ca = describe(authority.certificate);
  const long seconds_left = ca.not_after - std::time(nullptr);
  if (seconds_left <= 0) throw Failure("the CA has expired: run 'cert rotate-ca begin'");
  Certificate out = start_certificate(key, std::min<long>(ttl.count(), seconds_left));
  X509* issuer = authority.certificate.get();
  const bool is_node = subject.kind == Kind::kNode;
  add_name(out.get(), NID_organizationName, ca.organization);
  add_name(out.get(), NID_commonName, subject.name);
  add_extension(out.get(), issuer, NID_basic_constraints, "critical,CA:FALSE");
  add_extension(out.get(), issuer, NID_key_usage, "critical,digitalSignature");
  add_extension(out.get(), issuer, NID_ext_key_usage,
                is_node ? "serverAuth,clientAuth" : "clientAuth");
  std::string names = "URI:spiffe://" + ca.organization +
                      (is_node ? "/kvstore/node/" : "/kvstore/user/") + subject.name;
  for (const std::string& host : subject.hosts) {
    if (!is_host(host)) throw Failure("'" + host + "' is not a host name or an IP address");
    names += (is_ip_address(host) ? ",IP:" : ",DNS:") + host;
  }
  add_extension(out.get(), issuer, NID_subject_alt_name, names);
  sign(out.get(), authority);
  return out;
}

std::string make_crl(const Authority& authority, const std::vector<std::string>& serials) {
  X509* issuer = authority.certificate.get();
  const auto crl = own(X509_CRL_new(), X509_CRL_free);
  const auto start = own(X509_gmtime_adj(nullptr, -kBackdateSeconds), ASN1_TIME_free);
  const auto number = own(ASN1_INTEGER_new(), ASN1_INTEGER_free);
  // The list only grows, so its length serves as its number.
  check(X509_CRL_set_version(crl.get(), X509_CRL_VERSION_2) == 1 &&
        X509_CRL_set_issuer_name(crl.get(), X509_get_subject_name(issuer)) == 1 &&
        X509_CRL_set1_lastUpdate(crl.get(), start.get()) == 1 &&
        X509_CRL_set1_nextUpdate(crl.get(), X509_get0_notAfter(issuer)) == 1 &&
        ASN1_INTEGER_set_uint64(number.get(), serials.size()) == 1 &&
        X509_CRL_add1_ext_i2d(crl.get(), NID_crl_number, number.get(), 0, 0) == 1);
  for (const std::string& text : serials) {
    const auto serial = own(s2i_ASN1_INTEGER(nullptr, ("0x" + text).c_str()), ASN1_INTEGER_free);
    const auto entry = own(X509_REVOKED_new(), X509_REVOKED_free);
    check(X509_REVOKED_set_serialNumber(entry.get(), serial.get()) == 1 &&
          X509_REVOKED_set_revocationDate(entry.get(), start.get()) == 1);
    X509_REVOKED* copy = X509_REVOKED_dup(entry.get());  // the list owns it
    check(copy != nullptr && X509_CRL_add0_revoked(crl.get(), copy) == 1);
  }
  check(X509_CRL_sign(crl.get(), authority.key.get(), EVP_sha256()) > 0);
  return capture([&](BIO* out) { return PEM_write_bio_X509_CRL(out, crl.get()); });
}

Description describe(const Certificate& certificate) {
  X509* self = certificate.get();
  Description out;
  out.common_name = name_of(X509_get_subject_name(self), NID_commonName);
  out.organization = name_of(X509_get_subject_name(self), NID_organizationName);
  out.issuer = name_of(X509_get_issuer_name(self), NID_commonName);
  out.serial = to_hex(text_of(X509_get0_serialNumber(self)));
  out.not_before = time_of(X509_get0_notBefore(self));
  out.not_after = time_of(X509_get0_notAfter(self));
  out.is_authority = X509_check_ca(self) != 0;
  unsigned char digest[EVP_MAX_MD_SIZE];
  unsigned digest_bytes = 0;
  check(X509_digest(self, EVP_sha256(), digest, &digest_bytes) == 1);
  out.sha256 = to_hex({reinterpret_cast<const char*>(digest), digest_bytes});
  const std::shared_ptr<GENERAL_NAMES> names(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(self, NID_subject_alt_name, nullptr, nullptr)),
      GENERAL_NAMES_free);
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    add_alternative_name(*sk_GENERAL_NAME_value(names.get(), i), &out);
  }
  return out;
}

bool is_issued_by(const Certificate& certificate, const Certificate& authority) {
  const bool verified = X509_verify(certificate.get(), X509_get0_pubkey(authority.get())) == 1;
  ERR_clear_error();
  return verified;
}

bool matches(const Certificate& certificate, const Key& key) {
  const bool equal = X509_check_private_key(certificate.get(), key.get()) == 1;
  ERR_clear_error();
  return equal;
}

bool is_host(const std::string& text) {
  if (is_ip_address(text)) return true;
  const std::string_view name = std::string_view(text).substr(text.starts_with("*.") ? 2 : 0);
  const auto is_allowed = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' ||
           c == '-' || c == '_';
  };
  // Digits and dots alone are a mistyped IP address.
  return text.size() <= 253 && name.find_first_not_of("0123456789.") != name.npos &&
         std::ranges::all_of(name, is_allowed) && !name.starts_with('.') && !name.ends_with('.') &&
         name.find("..") == name.npos;
}

std::string to_pem(const Key& key) {
  return capture([&](BIO* out) {
    return PEM_write_bio_PrivateKey(out, key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  });
}

std::string to_pem(const std::vector<Certificate>& certificates) {
  std::string text;
  for (const Certificate& certificate : certificates) {
    text += capture([&](BIO* out) { return PEM_write_bio_X509(out, certificate.get()); });
  }
  return text;
}

Key parse_key(std::string_view pem, const std::string& source) {
  const auto in = own(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), BIO_free_all);
  char passphrase[] = "";  // without one, OpenSSL would prompt for it
  EVP_PKEY* key = PEM_read_bio_PrivateKey(in.get(), nullptr, nullptr, passphrase);
  ERR_clear_error();
  if (key == nullptr) throw Failure(source + " is not an unencrypted private key in PEM format");
  return {key, EVP_PKEY_free};
}

std::vector<Certificate> parse_certificates(std::string_view pem, const std::string& source) {
  return parse_all(pem, source + " is not a certificate in PEM format", PEM_read_bio_X509,
                   X509_free);
}

std::vector<std::string> parse_revoked(std::string_view pem, const std::string& source) {
  std::vector<std::string> out;
  for (const auto& crl : parse_all(pem, source + " is not a revocation list in PEM format",
                                   PEM_read_bio_X509_CRL, X509_CRL_free)) {
    const auto* entries = X509_CRL_get_REVOKED(crl.get());
    for (int i = 0; i < sk_X509_REVOKED_num(entries); ++i) {
      const X509_REVOKED* entry = sk_X509_REVOKED_value(entries, i);
      out.push_back(to_hex(text_of(X509_REVOKED_get0_serialNumber(entry))));
    }
  }
  std::ranges::sort(out);
  out.erase(std::unique(out.begin(), out.end()), out.end());
  return out;
}

}  // namespace kvstore::cert
