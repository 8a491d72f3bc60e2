// Makes OpenSSL judge certificates as Go does, so that those that work with etcd work here.  The
// server and the client library share it.
#pragma once

#include <cstdint>
#include <string_view>

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <strings.h>

namespace kvstore::x509 {

// `usage` is XKU_SSL_SERVER or XKU_SSL_CLIENT.  Only the extended key usage counts: widespread
// recipes omit digitalSignature from the plain one.
inline bool allows(X509* certificate, uint32_t usage) {
  return (X509_get_extended_key_usage(certificate) & (usage | XKU_ANYEKU)) != 0;
}

inline bool is_same_name(std::string_view a, std::string_view b) {
  return a.size() == b.size() && a.find('\0') == std::string_view::npos &&
         ::strncasecmp(a.data(), b.data(), a.size()) == 0;
}

// A wildcard is the whole first label.  OpenSSL also demands two more, which "*.etcd" lacks.
inline bool matches_host(std::string_view pattern, std::string_view host) {
  if (!host.empty() && is_same_name(pattern, host)) return true;
  // The pattern keeps its final dot, which would otherwise evade the constraints of a CA.
  if (host.ends_with('.')) host.remove_suffix(1);
  const size_t dot = host.find('.');
  if (host.empty() || dot == 0) return false;
  return is_same_name(pattern, host) ||
         (pattern.starts_with("*.") && dot != std::string_view::npos &&
          is_same_name(pattern.substr(1), host.substr(dot)));
}

// Returns true if one of the certificate's DNS names matches.
inline bool has_host_name(const X509* certificate, std::string_view host) {
  auto* names = static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr));
  bool found = false;
  for (int i = 0; i < sk_GENERAL_NAME_num(names) && !found; ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(names, i);
    found = name->type == GEN_DNS &&
            matches_host({reinterpret_cast<const char*>(ASN1_STRING_get0_data(name->d.dNSName)),
                          static_cast<size_t>(ASN1_STRING_length(name->d.dNSName))},
                         host);
  }
  GENERAL_NAMES_free(names);
  return found;
}

// The verify callback for the chain of a server or a client.
template <uint32_t kUsage>
int verify_as_go(int is_ok, X509_STORE_CTX* check) {
  if (is_ok != 0) return 1;
  X509* const certificate = X509_STORE_CTX_get_current_cert(check);
  const int error = X509_STORE_CTX_get_error(check);
  const char* const host = X509_VERIFY_PARAM_get0_host(X509_STORE_CTX_get0_param(check), 0);
  const bool is_excused = (error == X509_V_ERR_INVALID_PURPOSE && allows(certificate, kUsage)) ||
                          (error == X509_V_ERR_HOSTNAME_MISMATCH && host != nullptr &&
                           has_host_name(certificate, host));
  if (is_excused) X509_STORE_CTX_set_error(check, X509_V_OK);
  return is_excused ? 1 : 0;
}

// Selects an issuer by its name and its key.  The identifiers in a certificate may be missing while
// two CAs have one name, or may name the serial number that a CA had before its renewal.
inline int is_issuer(X509_STORE_CTX* /*check*/, X509* certificate, X509* issuer) {
  if (X509_NAME_cmp(X509_get_issuer_name(certificate), X509_get_subject_name(issuer)) != 0)
    return 0;
  const ASN1_OCTET_STRING* wanted = X509_get0_authority_key_id(certificate);
  const ASN1_OCTET_STRING* offered = X509_get0_subject_key_id(issuer);
  // The signatures of the chosen chain are verified in any case.
  if (wanted != nullptr && offered != nullptr && ASN1_OCTET_STRING_cmp(wanted, offered) == 0)
    return 1;
  ERR_set_mark();
  const bool has_signed = X509_verify(certificate, X509_get0_pubkey(issuer)) == 1;
  ERR_pop_to_mark();
  return has_signed ? 1 : 0;
}

inline void use_go_rules(X509_STORE* store) {
  X509_STORE_set_check_issued(store, is_issuer);
  // A trusted CA may be an intermediate one.  Its siblings are then not trusted.
  X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
  // Constraints on host names do not apply to a common name such as "jane.doe".
  X509_VERIFY_PARAM_set_hostflags(X509_STORE_get0_param(store),
                                  X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
}

}  // namespace kvstore::x509
