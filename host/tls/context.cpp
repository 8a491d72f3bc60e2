#include "host/tls/context.hpp"

#include <algorithm>

#include <fmt/core.h>
#include <openssl/err.h>

#include "base/x509_rules.hpp"
#include "host/tls/session.hpp"

namespace kvstore::host::tls {
namespace {

// At least 112 bits: no SHA-1, and no RSA keys below 2,048 bits.
constexpr int kSecurityLevel = 2;
// A session ticket contains the client's chain, and cannot exceed 64 KiB.
constexpr long kChainBytesMax = 24 << 10;
constexpr long kTicketLifetimeSeconds = 2 * 3600;
// Clients use the names of the CAs to select a certificate.  A long list would not fit a handshake.
constexpr size_t kAnnouncedCasMax = 32;

// Only ciphers with forward secrecy and authenticated encryption.
constexpr char kCiphers12[] = "ECDHE+AES128+AESGCM:ECDHE+AESGCM:ECDHE+CHACHA20";
constexpr char kCiphers13[] =
    "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";
// No finite-field groups: a client could make the server compute with 8,192 bits.
constexpr char kGroups[] = "X25519:P-256:P-384:P-521";

Verdict refusal(int error, const X509* certificate, const std::string& why) {
  Verdict verdict;
  verdict.error = error;
  verdict.problem = fmt::format("the certificate \"{}\" {}", subject_of(certificate), why);
  return verdict;
}

std::string explain(int error, const X509* certificate) {
  switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
      return "expired at " + time_text(not_after(certificate));
    case X509_V_ERR_CERT_NOT_YET_VALID:
      return "is not valid before " + time_text(to_seconds(X509_get0_notBefore(certificate)));
    case X509_V_ERR_CERT_REVOKED:
      return "is revoked";
    case X509_V_ERR_INVALID_PURPOSE:
      return "lacks an extended key usage (nodes: serverAuth and clientAuth; users: clientAuth)";
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
      return "is not signed by a trusted CA, or has the same subject as its CA";
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
      return "is not signed by a trusted CA";
    default:
      return std::string("is not valid: ") + X509_verify_cert_error_string(error);
  }
}

Verdict refusal(int error, const X509* certificate) {
  return refusal(error, certificate, explain(error, certificate));
}

bool set_protocol(SSL_CTX* ssl, uint32_t flags) {
  SSL_CTX_set_security_level(ssl, kSecurityLevel);
  SSL_CTX_set_options(ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
                               SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA |
                               SSL_OP_IGNORE_UNEXPECTED_EOF);
#ifdef SSL_OP_NO_RX_CERTIFICATE_COMPRESSION
  // Session::on_handshake_message() cannot examine a compressed chain.
  SSL_CTX_set_options(ssl, SSL_OP_NO_RX_CERTIFICATE_COMPRESSION);
#endif
  SSL_CTX_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
  SSL_CTX_set_read_ahead(ssl, 1);
  SSL_CTX_set_max_cert_list(ssl, kChainBytesMax);
  int verify = (flags & KVS_TLS_ASK_CERTIFICATE) != 0 ? SSL_VERIFY_PEER : SSL_VERIFY_NONE;
  if ((flags & KVS_TLS_REQUIRE_CERTIFICATE) != 0) verify |= SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
  SSL_CTX_set_verify(ssl, verify, nullptr);
  const int version = (flags & KVS_TLS_REQUIRE_1_3) != 0 ? TLS1_3_VERSION : TLS1_2_VERSION;
  return SSL_CTX_set_min_proto_version(ssl, version) == 1 &&
         SSL_CTX_set_cipher_list(ssl, kCiphers12) == 1 &&
         SSL_CTX_set_ciphersuites(ssl, kCiphers13) == 1 &&
         SSL_CTX_set1_groups_list(ssl, kGroups) == 1 && SSL_CTX_set_max_early_data(ssl, 0) == 1;
}

// Clients resume with tickets, which need no memory here.  Connections of peers last too long to
// gain from them.
bool set_resumption(SSL_CTX* ssl, uint32_t role) {
  constexpr unsigned char kId[] = "kvstore";
  SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_timeout(ssl, kTicketLifetimeSeconds);
  return SSL_CTX_set_num_tickets(ssl, role == KVS_TLS_CLIENTS ? 1 : 0) == 1 &&
         SSL_CTX_set_session_id_context(ssl, kId, sizeof kId) == 1;
}

bool set_certificates(SSL_CTX* ssl, const Material& material, uint32_t role) {
  const Pair& pair = material.pair_of(role);
  bool ok = SSL_CTX_use_certificate(ssl, pair.chain[0].get()) == 1 &&
            SSL_CTX_use_PrivateKey(ssl, pair.key.get()) == 1;
  for (size_t i = 1; i < pair.chain.size(); ++i) {
    ok = ok && SSL_CTX_add1_chain_cert(ssl, pair.chain[i].get()) == 1;
  }
  const Certificates& cas = material.cas_of(role);
  if (role == KVS_TLS_PEERS || cas.size() > kAnnouncedCasMax) return ok;
  for (const Owned<X509>& ca : cas) ok = ok && SSL_CTX_add_client_CA(ssl, ca.get()) == 1;
  return ok;
}

Status restrict_ciphers(SSL_CTX* ssl, const std::vector<std::string>& allowed) {
  if (allowed.empty()) return Status();
  std::string list;
  const STACK_OF(SSL_CIPHER)* offered = SSL_CTX_get_ciphers(ssl);
  for (int i = 0; i < sk_SSL_CIPHER_num(offered); ++i) {
    const SSL_CIPHER* cipher = sk_SSL_CIPHER_value(offered, i);
    const std::string_view standard = SSL_CIPHER_standard_name(cipher);
    // Go's names for ChaCha20 may lack the hash.
    const auto is_it = [&](const std::string& name) {
      return name == standard || name + "_SHA256" == standard;
    };
    if (std::ranges::any_of(allowed, is_it)) list.append(SSL_CIPHER_get_name(cipher)) += ':';
  }
  if (list.empty())
    return invalid(
        "none of the cipher suites is supported; list one with ECDHE and AES-GCM or ChaCha20");
  // This fails if all of them are of TLS 1.3.
  if (SSL_CTX_set_cipher_list(ssl, list.c_str()) != 1)
    SSL_CTX_set_min_proto_version(ssl, TLS1_3_VERSION);
  ERR_clear_error();
  return Status();
}

// Only the clients know the CA of this certificate, so its chain cannot be verified here.
Status check_api_certificate(const Pair& api) {
  if (api.chain.empty()) return Status();
  X509* const leaf = api.chain[0].get();
  std::string problem;
  if (!x509::allows(leaf, XKU_SSL_SERVER)) problem = "lacks the extended key usage serverAuth";
  if (X509_cmp_current_time(X509_get0_notBefore(leaf)) > 0)
    problem = explain(X509_V_ERR_CERT_NOT_YET_VALID, leaf);
  if (X509_cmp_current_time(X509_get0_notAfter(leaf)) < 0)
    problem = explain(X509_V_ERR_CERT_HAS_EXPIRED, leaf);
  if (problem.empty()) return Status();
  return invalid(
      fmt::format("{}: the certificate {}; install a valid one", api.cert_path, problem));
}

}  // namespace

Result<std::shared_ptr<const Context>> Context::make(const Policy* policy,
                                                     std::shared_ptr<const Material> material,
                                                     uint64_t generation,
                                                     std::shared_ptr<const Context> next) {
  std::shared_ptr<Context> context(new Context(policy, std::move(material), generation));
  Status status = context->build(KVS_TLS_CLIENTS, &context->clients_);
  if (status.ok()) status = context->build(KVS_TLS_PEERS, &context->peers_);
  if (status.ok()) status = context->check_own_certificate();
  if (status.ok()) status = check_api_certificate(context->material_->api);
  if (!status.ok()) return status;
  if (next != nullptr) context->ca_ids_ = next->ca_ids_;
  const Certificates& cas = context->material_->cas;
  for (size_t i = 0; i < std::min(cas.size(), kAnnouncedCasMax); ++i)
    context->ca_ids_ += key_id(cas[i].get());
  context->next_ = std::move(next);
  return std::shared_ptr<const Context>(std::move(context));
}

bool Context::select_certificate(SSL* ssl, std::string_view peer_ca_ids) const noexcept {
  if (next_ == nullptr || peer_ca_ids.find(next_->own_verdict_.ca_id) == peer_ca_ids.npos)
    return true;
  const Material& m = *next_->material_;
  SSL_certs_clear(ssl);  // the new key may have another type
  bool ok = SSL_use_cert_and_key(ssl, m.chain[0].get(), m.key.get(), nullptr, 1) == 1;
  for (size_t i = 1; i < m.chain.size(); ++i)
    ok = ok && SSL_add1_chain_cert(ssl, m.chain[i].get()) == 1;
  return ok;
}

uint32_t Context::flags(uint32_t role) const {
  const TlsConfig& config = policy_->config;
  const bool is_peer = role == KVS_TLS_PEERS;
  uint32_t flags = 0;
  if (is_peer || config.asks_clients()) flags |= KVS_TLS_ASK_CERTIFICATE;
  if (is_peer || config.client_certificate == "required") flags |= KVS_TLS_REQUIRE_CERTIFICATE;
  if (is_peer || config.min_version == "1.3") flags |= KVS_TLS_REQUIRE_1_3;
  return flags;
}

Status Context::build(uint32_t role, Part* out) const {
  out->cas = own(X509_STORE_new());
  x509::use_go_rules(out->cas.get());
  for (const Owned<X509>& ca : material_->cas_of(role)) {
    if (X509_STORE_add_cert(out->cas.get(), ca.get()) != 1) throw std::bad_alloc();
  }
  out->ssl = own(SSL_CTX_new(TLS_method()));
  SSL_CTX* const ssl = out->ssl.get();
  Session::set_callbacks(ssl);
  if (role == KVS_TLS_PEERS) Session::announce_cas(ssl);
  if (set_protocol(ssl, flags(role)) && set_resumption(ssl, role) &&
      set_certificates(ssl, *material_, role)) {
    return restrict_ciphers(ssl, policy_->config.cipher_suites);
  }
  return invalid(
      fmt::format("{} cannot be used: {}; use a P-256 key, or RSA with 2048 bits or more",
                  material_->pair_of(role).cert_path, take_error()));
}

// Judges the certificate as the other nodes will.
Status Context::check_own_certificate() {
  const Material& m = *material_;
  if (m.chain.size() > kChainCertificatesMax)
    return invalid(m.cert_path + ": " + kLongChainProblem);
  own_verdict_ = verify_chain(Side::kDialledPeer, m.chain);
  if (own_verdict_.ok() && policy_->config.mode(KVS_TLS_PEERS) != KVS_TLS_OFF) {
    own_verdict_ = verify_chain(Side::kAcceptedPeer, m.chain);
  }
  if (!own_verdict_.ok()) {
    return invalid(fmt::format("{}: {}; install a valid certificate from a CA in {}", m.cert_path,
                               own_verdict_.problem, m.ca_path));
  }
  const Status status = check_own_identity(m.chain[0].get(), *policy_);
  if (status.ok()) return status;
  return invalid(
      fmt::format("{}: the certificate {}; install this node's certificate or change the setting",
                  m.cert_path, status.message()));
}

Verdict Context::verify_chain(Side side, const Certificates& chain) const {
  KVS_ASSERT(!chain.empty());
  const Owned<STACK_OF(X509)> issuers = own(sk_X509_new_null());
  for (size_t i = 1; i < chain.size(); ++i) {
    if (sk_X509_push(issuers.get(), chain[i].get()) <= 0) throw std::bad_alloc();
  }
  const Owned<X509_STORE_CTX> owner = own(X509_STORE_CTX_new());
  X509_STORE_CTX* const check = owner.get();
  const char* const purpose = side == Side::kDialledPeer ? "ssl_server" : "ssl_client";
  X509_STORE* const cas = part(role_of(side)).cas.get();
  if (X509_STORE_CTX_init(check, cas, chain[0].get(), issuers.get()) != 1 ||
      X509_STORE_CTX_set_default(check, purpose) != 1) {
    throw std::bad_alloc();
  }
  X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(check), kSecurityLevel);
  X509_STORE_CTX_set_verify_cb(check, side == Side::kDialledPeer
                                          ? x509::verify_as_go<XKU_SSL_SERVER>
                                          : x509::verify_as_go<XKU_SSL_CLIENT>);
  if (X509_verify_cert(check) != 1) {
    ERR_clear_error();
    const int error = X509_STORE_CTX_get_error(check);
    const X509* culprit = X509_STORE_CTX_get_current_cert(check);
    return refusal(error != X509_V_OK ? error : X509_V_ERR_UNSPECIFIED,
                   culprit != nullptr ? culprit : chain[0].get());
  }
  const STACK_OF(X509)* path = X509_STORE_CTX_get0_chain(check);
  Verdict verdict;
  for (int i = 0, count = sk_X509_num(path); i < count; ++i) {
    X509* const one = sk_X509_value(path, i);
    if (is_revoked(one)) return refusal(X509_V_ERR_CERT_REVOKED, one);
    if (i == 0 || (i + 1 < count && not_after(one) < verdict.not_after)) {
      verdict.not_after = not_after(one);
      verdict.lifetime = lifetime(one);
    }
    verdict.ca_not_after = not_after(one);
    verdict.ca_lifetime = lifetime(one);
  }
  verdict.ca_id = key_id(sk_X509_value(path, sk_X509_num(path) - 1));
  return verdict;
}

// The file is trusted like the CA file, and it can only deny.  OpenSSL's own check would refuse all
// certificates of a CA whose list is missing or overdue, which would stop the whole cluster.
bool Context::is_revoked(X509* certificate) const {
  return std::any_of(material_->crls.begin(), material_->crls.end(), [&](const auto& crl) {
    X509_REVOKED* entry = nullptr;
    return X509_CRL_get0_by_cert(crl.get(), &entry, certificate) == 1;
  });
}

Verdict Context::identify(uint32_t role, X509* certificate) const {
  if (is_revoked(certificate)) return refusal(X509_V_ERR_CERT_REVOKED, certificate);
  // Only this tells a node from a client with a certificate of the same CA.
  if (role == KVS_TLS_PEERS && policy_->config.unnamed_peers &&
      !x509::allows(certificate, XKU_SSL_SERVER))
    return refusal(X509_V_ERR_INVALID_PURPOSE, certificate);
  Result<std::string> principal = principal_of(certificate, role, *policy_);
  if (!principal) {
    return refusal(X509_V_ERR_CERT_REJECTED, certificate, principal.status().message());
  }
  Verdict verdict;
  // With tls.peers off, nothing else marks the node's own certificate as that of a node.
  const bool is_own = X509_cmp(certificate, material_->chain[0].get()) == 0;
  // With unnamed peers, the other nodes would take it for that of a user in any case.
  if (role == KVS_TLS_PEERS || !is_own || policy_->config.unnamed_peers)
    verdict.principal = std::move(*principal);
  return verdict;
}

Verdict Context::verify(Side side, const Certificates& chain) const {
  if (side != Side::kClient && policy_->config.self_signed_peers) {
    Verdict unverified = own_verdict_;
    unverified.principal = "node:*";
    return unverified;
  }
  Verdict verdict = verify_chain(side, chain);
  if (!verdict.ok() && verdict.error != X509_V_ERR_CERT_REVOKED && next_ != nullptr &&
      side != Side::kClient) {
    if (Verdict by_next = next_->verify_chain(side, chain); by_next.ok()) verdict = by_next;
  }
  if (!verdict.ok()) return verdict;
  Verdict identity = identify(role_of(side), chain[0].get());
  if (!identity.ok()) return identity;
  verdict.principal = std::move(identity.principal);
  return verdict;
}

}  // namespace kvstore::host::tls
