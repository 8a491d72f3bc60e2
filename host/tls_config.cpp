#include "host/tls_config.hpp"

#include <utility>

namespace kvstore::host {
namespace {

// Returns a key that has been set and that needs a certificate, or null.
const char* key_that_needs_files(const TlsConfig& c) {
  const bool serves_clients = c.has_certificate(KVS_TLS_CLIENTS);
  const bool verifies_clients = serves_clients && c.asks_clients();
  const std::pair<const char*, bool> keys[] = {
      {"peers", c.mode(KVS_TLS_PEERS) != KVS_TLS_OFF && !c.self_signed_peers},
      {"clients", c.mode(KVS_TLS_CLIENTS) != KVS_TLS_OFF && !serves_clients},
      {"ca_file", !c.ca_file.empty()},
      {"key_file", !c.key_file.empty()},
      {"client_ca_file", !c.client_ca_file.empty() && !serves_clients},
      {"crl_file", !c.crl_file.empty() && !serves_clients},
      {"peer_names", !c.peer_names.empty()},
      {"client_names", !c.client_names.empty() && !verifies_clients}};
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
  if (c.client_certificate == "required" && !c.asks_clients())
    return invalid("/tls/client_certificate: \"required\" needs a CA; set tls.client_ca_file");
  if (c.api_cert_file.empty() != c.api_key_file.empty())
    return invalid("/tls/api_key_file: belongs to tls.api_cert_file; set both or neither");
  if (c.self_signed_api && !c.api_cert_file.empty())
    return invalid(
        "/tls/self_signed_api: cannot be combined with tls.api_cert_file; remove one of them");
  if (c.self_signed_peers && c.has_files())
    return invalid(
        "/tls/self_signed_peers: cannot be combined with this node's certificate; remove one of "
        "them");
  return Status();
}

}  // namespace kvstore::host
