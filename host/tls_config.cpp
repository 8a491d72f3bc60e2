#include "host/tls_config.hpp"

#include <utility>

namespace kvstore::host {
namespace {

// Returns a key that has been set and that needs a certificate, or null.
const char* key_that_needs_files(const TlsConfig& c) {
  const std::pair<const char*, bool> keys[] = {{"peers", c.mode(KVS_TLS_PEERS) != KVS_TLS_OFF},
                                               {"clients", c.mode(KVS_TLS_CLIENTS) != KVS_TLS_OFF},
                                               {"ca_file", !c.ca_file.empty()},
                                               {"key_file", !c.key_file.empty()},
                                               {"client_ca_file", !c.client_ca_file.empty()},
                                               {"crl_file", !c.crl_file.empty()},
                                               {"peer_names", !c.peer_names.empty()},
                                               {"client_names", !c.client_names.empty()}};
  for (const auto& [key, is_set] : keys) {
    if (is_set) return key;
  }
  return nullptr;
}

}  // namespace

Status check_tls(const TlsConfig& c) {
  if (const char* key = c.has_files() ? nullptr : key_that_needs_files(c)) {
    return invalid(std::string("/tls/") + key +
                   ": needs this node's certificate; set tls.dir, or tls.cert_file, tls.key_file "
                   "and tls.ca_file");
  }
  if (c.has_files() && c.dir.empty() && (c.key_file.empty() || c.ca_file.empty())) {
    return invalid(std::string("/tls/") + (c.key_file.empty() ? "key_file" : "ca_file") +
                   ": is needed with tls.cert_file; set it, or set tls.dir");
  }
  if (c.client_certificate == "required" && c.mode(KVS_TLS_CLIENTS) != KVS_TLS_REQUIRED) {
    return invalid(
        "/tls/client_certificate: \"required\" has no effect on clients that connect without TLS; "
        "set tls.dir, and set tls.clients to \"required\"");
  }
  return Status();
}

}  // namespace kvstore::host
