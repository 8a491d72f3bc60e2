// Finds out whom a certificate identifies.  README.md has the rules.
#pragma once

#include <functional>
#include <string>

#include "host/tls/certificates.hpp"
#include "host/tls_config.hpp"

namespace kvstore::host::tls {

// The settings that do not change while the process runs.
struct Policy {
  TlsConfig config;
  std::string cluster_name, node_name;
  std::function<bool(const std::string& node)> is_former_member = {};  // may be empty
};

inline constexpr size_t kNameBytesMax = 128;

// Returns a name of a certificate as UTF-8.
std::string text_of(const ASN1_STRING* string);

// Returns true if an alternative name of the certificate covers this host name or IP address.
bool is_for_host(X509* certificate, const std::string& host);

// Returns the principal for a role, see kvs_tls.principal.  Does not verify the certificate.
// UNAUTHENTICATED if the role does not accept it.  The message continues "the certificate ...".
Result<std::string> principal_of(const X509* certificate, uint32_t role, const Policy& policy);

// Checks that a certificate is suitable as this node's own.  Errors are as above.
Status check_own_identity(const X509* certificate, const Policy& policy);

}  // namespace kvstore::host::tls
