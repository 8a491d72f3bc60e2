// The section "tls" of the configuration.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include <kvstore/abi/tls.h>

#include "base/status.hpp"

namespace kvstore::host {

struct TlsConfig {
  std::string dir;
  std::string ca_file, cert_file, key_file, client_ca_file, crl_file;  // empty: in dir
  std::string peers = "auto";
  std::string clients = "auto";
  std::string client_certificate = "optional";
  std::vector<std::string> peer_names, client_names;
  std::string api_cert_file, api_key_file;
  bool self_signed_api = false, self_signed_peers = false;
  bool unnamed_peers = false;
  std::string verify_peer_hosts = "off";
  bool certificate_users = true;
  bool allow_readable_keys = false;
  std::vector<std::string> cipher_suites;
  std::string min_version = "1.2";
  uint64_t reload_ms = 10'000;

  bool has_files() const { return !dir.empty() || !cert_file.empty(); }
  bool has_certificate(uint32_t role) const {
    return has_files() ||
           (role == KVS_TLS_PEERS ? self_signed_peers : self_signed_api || !api_cert_file.empty());
  }
  // Returns true if clients are asked for a certificate.
  bool asks_clients() const {
    return client_certificate != "off" && (has_files() || !client_ca_file.empty());
  }

  // Returns true if the certificate of a peer must fit its host, on connections of one direction.
  bool verifies_hosts(bool is_outgoing) const {
    return mode(KVS_TLS_PEERS) != KVS_TLS_OFF && !self_signed_peers &&
           (verify_peer_hosts == "all" || (is_outgoing && verify_peer_hosts == "outgoing"));
  }

  // Returns the mode in effect for KVS_TLS_CLIENTS or KVS_TLS_PEERS.
  uint32_t mode(uint32_t role) const {
    if (role != KVS_TLS_CLIENTS && role != KVS_TLS_PEERS) return KVS_TLS_OFF;
    const std::string& name = role == KVS_TLS_PEERS ? peers : clients;
    if (name == "off" || (name == "auto" && !has_certificate(role))) return KVS_TLS_OFF;
    return name == "optional" ? KVS_TLS_OPTIONAL : KVS_TLS_REQUIRED;
  }
  bool is_on() const {
    return mode(KVS_TLS_CLIENTS) != KVS_TLS_OFF || mode(KVS_TLS_PEERS) != KVS_TLS_OFF;
  }
};

// Rejects settings that promise a protection which they would not give.  Reads no file.
Status check_tls(const TlsConfig& config);

}  // namespace kvstore::host
