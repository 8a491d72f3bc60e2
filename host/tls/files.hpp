// Reads and parses the files that the configuration names.
#pragma once

#include <optional>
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

struct Files {
  File ca, cert, client_ca, crl;
  std::string key_path;
  std::optional<Secret> key;

  // Returns a hash that changes with the content of any file.
  std::string digest() const;
};

// A file in tls.dir may be absent if it is optional.  A file with its own key must exist.
Result<Files> read_files(const TlsConfig& config);

// The parsed files.  Immutable.
struct Material {
  std::string digest, cert_path, key_path, ca_path;
  Certificates chain, cas;
  Certificates client_cas;  // empty: `cas` also sign the certificates of clients
  std::vector<Owned<X509_CRL>> crls;
  Owned<EVP_PKEY> key;

  const Certificates& cas_of(uint32_t role) const {
    return role == KVS_TLS_CLIENTS && !client_cas.empty() ? client_cas : cas;
  }
};

// Also checks that the key belongs to the certificate.
Result<std::shared_ptr<const Material>> parse_files(const Files& files);

}  // namespace kvstore::host::tls
