// Compares the certificate of a peer with its host, by etcd's rules.  See tls.verify_peer_hosts.
// Errors are UNAUTHENTICATED.
#pragma once

#include <string>

#include "host/tls/certificates.hpp"

namespace kvstore::host::tls {

// The certificate must be for the name or IP address that was dialled.
Status check_dialled_host(X509* certificate, const std::string& host);

// If the certificate has names or IP addresses, one of them must lead to the other end of `fd`.
// Waits up to half a second for DNS.  A slower lookup continues, and serves the next connection.
// [any-thread]
Status check_source_host(X509* certificate, int fd);

}  // namespace kvstore::host::tls
