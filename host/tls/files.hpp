// Reads and parses the files that the configuration names.
#pragma once

#include <string>
#include <vector>

#include "host/secret_file.hpp"
#include "host/tls/certificates.hpp"
#include "host/tls_config.hpp"

namespace kvstore::host::tls {

inline constexpr size_t kFileBytesMax = 16 << 20;

struct File {
  std::string path;  // empty: an optional file is absent
  std::string text;
};

// A certificate and its key.
struct PairFiles {
  File cert;
  std::string key_path;
  Secret key{""};
};

struct Files {
  File ca, client_ca, crl;
  PairFiles node, api;  // a node without files has a self-signed certificate, which is its own CA
  std::vector<std::string> warnings;

  // Returns a hash that changes with the content of any file.
  std::string digest() const;
};

// A file in tls.dir may be absent if it is optional.  A file with its own key must exist.
Result<Files> read_files(const TlsConfig& config);

struct Pair {
  std::string cert_path;
  Certificates chain;
  Owned<EVP_PKEY> key;
};

// The parsed files.  Immutable.
struct Material : Pair {
  std::string digest, ca_path;
  Certificates cas;
  Certificates client_cas;  // empty: `cas` also sign the certificates of clients
  std::vector<Owned<X509_CRL>> crls;
  Pair api;  // empty: clients see the node's own certificate

  const Pair& pair_of(uint32_t role) const {
    return role == KVS_TLS_CLIENTS && !api.chain.empty() ? api : *this;
  }
  const Certificates& cas_of(uint32_t role) const {
    return role == KVS_TLS_CLIENTS && !client_cas.empty() ? client_cas : cas;
  }
};

// Also checks that the key belongs to the certificate.
Result<std::shared_ptr<const Material>> parse_files(const Files& files);

}  // namespace kvstore::host::tls
