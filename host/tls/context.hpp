// One generation of certificates, with the OpenSSL contexts that use them.
#pragma once

#include <memory>
#include <string>

#include "host/tls/files.hpp"
#include "host/tls/identity.hpp"

namespace kvstore::host::tls {

// The other side of a connection.
enum class Side : uint8_t { kClient, kAcceptedPeer, kDialledPeer };

inline uint32_t role_of(Side side) {
  return side == Side::kClient ? KVS_TLS_CLIENTS : KVS_TLS_PEERS;
}

// The result of verifying a chain.
struct Verdict {
  int error = X509_V_OK;  // selects the TLS alert
  std::string problem;    // after an error: "the certificate ..."
  std::string principal;
  int64_t not_after = 0;                  // the earliest expiry below the CA
  int64_t ca_not_after = 0;               // the expiry of the CA
  std::string ca_id;                      // see key_id()
  int64_t lifetime = 0, ca_lifetime = 0;  // of the certificates with these two expiries

  bool ok() const { return error == X509_V_OK; }
};

// Each context has its own keys for session tickets, so no ticket outlives it.
//
// Concurrency: immutable, [any-thread].
class Context {
 public:
  // Checks this node's own chain and identity.  `policy` must outlive the context.
  // `next` has new files that must wait for a quorum.  It is used only with peers; see README.md.
  static Result<std::shared_ptr<const Context>> make(const Policy* policy,
                                                     std::shared_ptr<const Material> material,
                                                     uint64_t generation,
                                                     std::shared_ptr<const Context> next = nullptr);

  // Checks the chain, its validity period, the revocation lists and the identity.
  Verdict verify(Side side, const Certificates& chain) const;
  // Checks only the revocation lists and the identity.
  Verdict identify(uint32_t role, X509* certificate) const;

  const TlsConfig& config() const { return policy_->config; }
  SSL_CTX* ssl(uint32_t role) const { return part(role).ssl.get(); }
  // Returns kvs_tls_material.flags.
  uint32_t flags(uint32_t role) const;
  const std::shared_ptr<const Material>& material() const { return material_; }
  uint64_t generation() const { return generation_; }
  const Verdict& own_verdict() const { return own_verdict_; }
  const std::shared_ptr<const Context>& next() const { return next_; }
  // Returns the concatenated key_id() of the CAs that are trusted for peers.
  const std::string& ca_ids() const { return ca_ids_; }
  // Makes a connection present next()'s certificate, if the peer's ca_ids() include its CA.
  bool select_certificate(SSL* ssl, std::string_view peer_ca_ids) const noexcept;

 private:
  struct Part {
    Owned<X509_STORE> cas;
    Owned<SSL_CTX> ssl;
  };

  Context(const Policy* policy, std::shared_ptr<const Material> material, uint64_t generation)
      : policy_(policy), material_(std::move(material)), generation_(generation) {}

  const Part& part(uint32_t role) const { return role == KVS_TLS_PEERS ? peers_ : clients_; }
  Status build(uint32_t role, Part* out) const;
  Status check_own_certificate();
  Verdict verify_chain(Side side, const Certificates& chain) const;
  bool is_revoked(X509* certificate) const;

  const Policy* const policy_;
  const std::shared_ptr<const Material> material_;
  const uint64_t generation_;
  Part clients_, peers_;
  Verdict own_verdict_;
  std::shared_ptr<const Context> next_;
  std::string ca_ids_;
};

}  // namespace kvstore::host::tls
