#include "host/tls/identity.hpp"

#include <algorithm>
#include <vector>

#include <kvstore/sdk/text/ascii.hpp>

#include <fmt/core.h>
#include <fnmatch.h>

#include "base/x509_rules.hpp"

namespace kvstore::host::tls {
namespace {

constexpr std::string_view kAnyNode = "*";

struct Names {
  std::vector<std::string> uris, hosts, common;
  X509* certificate = nullptr;
};

struct Identity {
  enum class Kind { kNone, kNode, kUser };
  Kind kind = Kind::kNone;
  std::string name;
};

Status refused(std::string why) {
  return {Code::kUnauthenticated, std::move(why)};
}

bool has_control_character(const std::string& text) {
  return std::any_of(text.begin(), text.end(),
                     [](unsigned char c) { return c < 0x20 || c == 0x7f; });
}

Result<Names> names_of(const X509* certificate) {
  Names names;
  names.certificate = const_cast<X509*>(certificate);  // X509_check_ip_asc() does not change it
  const Owned<GENERAL_NAMES> alternative(static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  for (int i = 0; i < sk_GENERAL_NAME_num(alternative.get()); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(alternative.get(), i);
    if (name->type == GEN_URI) names.uris.push_back(text_of(name->d.uniformResourceIdentifier));
    if (name->type == GEN_DNS) names.hosts.push_back(text_of(name->d.dNSName));
  }
  const X509_NAME* subject = X509_get_subject_name(certificate);
  for (int i = -1; (i = X509_NAME_get_index_by_NID(subject, NID_commonName, i)) >= 0;) {
    names.common.push_back(text_of(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, i))));
  }
  // A NUL would end a name early for fnmatch(), and a line break could forge a line of the log.
  for (const auto* list : {&names.uris, &names.hosts, &names.common}) {
    if (std::any_of(list->begin(), list->end(), has_control_character)) {
      return refused("has a name with a control character");
    }
  }
  return names;
}

bool matches_one(const Names& names, const std::string& pattern) {
  const std::string value = pattern.substr(pattern.find('=') + 1);
  if (pattern.starts_with("CN=")) return !names.common.empty() && names.common.back() == value;
  if (pattern.starts_with("SAN=")) return is_for_host(names.certificate, value);
  for (const auto* list : {&names.uris, &names.hosts, &names.common}) {
    for (const std::string& name : *list) {
      if (::fnmatch(pattern.c_str(), name.c_str(), 0) == 0) return true;
    }
  }
  return false;
}

bool matches(const Names& names, const std::vector<std::string>& patterns) {
  return std::ranges::any_of(patterns, [&](const auto& one) { return matches_one(names, one); });
}

bool remove_prefix(std::string_view* text, std::string_view prefix) {
  if (!text->starts_with(prefix)) return false;
  text->remove_prefix(prefix.size());
  return true;
}

// Returns the identity in spiffe://CLUSTER/kvstore/KIND/NAME, or kNone for an unrelated URI.
Result<Identity> parse_uri(const std::string& uri, const std::string& cluster_name) {
  std::string_view rest = uri;
  if (!remove_prefix(&rest, "spiffe://")) return Identity();
  const std::string_view cluster = rest.substr(0, rest.find('/'));
  rest.remove_prefix(cluster.size());
  if (!remove_prefix(&rest, "/kvstore/")) return Identity();
  if (!sdk::equal_ignoring_case(cluster, cluster_name)) {
    return refused(fmt::format("belongs to the cluster \"{:.64}\", but cluster_name is \"{}\"",
                               cluster, cluster_name));
  }
  const bool is_node = remove_prefix(&rest, "node/");
  if ((!is_node && !remove_prefix(&rest, "user/")) || rest.empty() || rest.size() > kNameBytesMax ||
      rest == kAnyNode) {
    return refused(fmt::format("has the malformed URI {:.100}", uri));
  }
  return Identity{is_node ? Identity::Kind::kNode : Identity::Kind::kUser, std::string(rest)};
}

Result<Identity> identity_in_uris(const Names& names, const Policy& policy) {
  Identity found;
  for (const std::string& uri : names.uris) {
    Result<Identity> one = parse_uri(uri, policy.cluster_name);
    if (!one) return one;
    if (one->kind == Identity::Kind::kNone) continue;
    if (found.kind != Identity::Kind::kNone) return refused("has more than one identity");
    found = std::move(*one);
  }
  return found;
}

Result<std::string> peer_principal(const Names& names, const Identity& id, const Policy& policy) {
  const std::vector<std::string>& patterns = policy.config.peer_names;
  if (id.kind == Identity::Kind::kUser) return refused("identifies a user, not a node");
  if (!patterns.empty() && !matches(names, patterns)) {
    return refused("has no name that matches tls.peer_names");
  }
  if (id.kind == Identity::Kind::kNode) return "node:" + id.name;
  if (!patterns.empty() || policy.config.unnamed_peers || policy.config.self_signed_peers)
    return "node:" + std::string(kAnyNode);
  return refused(
      fmt::format("has no URI spiffe://{}/kvstore/node/NAME, and tls.peer_names is empty",
                  policy.cluster_name));
}

Result<std::string> client_principal(const Names& names, const Identity& id, const Policy& policy) {
  const std::vector<std::string>& patterns = policy.config.client_names;
  if (!patterns.empty() && !matches(names, patterns)) {
    return refused("has no name that matches tls.client_names");
  }
  // Without auth, a certificate may be all that a client needs.
  if (id.kind == Identity::Kind::kNode && policy.is_former_member &&
      policy.is_former_member(id.name))
    return refused("belongs to a former member");
  if (!policy.config.certificate_users) return std::string();
  if (id.kind == Identity::Kind::kUser) return "user:" + id.name;
  const bool is_node = id.kind == Identity::Kind::kNode ||
                       (!policy.config.unnamed_peers && matches(names, policy.config.peer_names));
  if (is_node || names.common.size() != 1) return std::string();
  const std::string& name = names.common[0];
  return name.empty() || name.size() > kNameBytesMax ? "" : "user:" + name;
}

}  // namespace

std::string text_of(const ASN1_STRING* string) {
  unsigned char* utf8 = nullptr;
  const int size = ASN1_STRING_to_UTF8(&utf8, string);
  std::string text;
  if (size > 0) text.assign(reinterpret_cast<char*>(utf8), static_cast<size_t>(size));
  OPENSSL_free(utf8);
  return text;
}

bool is_for_host(X509* certificate, const std::string& host) {
  const int as_address = X509_check_ip_asc(certificate, host.c_str(), 0);
  return as_address >= 0 ? as_address == 1 : x509::has_host_name(certificate, host);
}

Result<std::string> principal_of(const X509* certificate, uint32_t role, const Policy& policy) {
  const Result<Names> names = names_of(certificate);
  if (!names) return names.status();
  const Result<Identity> id = identity_in_uris(*names, policy);
  if (!id) return id.status();
  return (role == KVS_TLS_PEERS ? peer_principal : client_principal)(*names, *id, policy);
}

Status check_own_identity(const X509* certificate, const Policy& policy) {
  const Result<Names> names = names_of(certificate);
  if (!names) return names.status();
  const Result<Identity> id = identity_in_uris(*names, policy);
  if (!id) return id.status();
  if (id->kind == Identity::Kind::kNode && id->name != policy.node_name) {
    return refused(fmt::format("identifies the node \"{}\", but node_id is \"{}\"", id->name,
                               policy.node_name));
  }
  const bool needs_no_identity =
      policy.config.mode(KVS_TLS_PEERS) == KVS_TLS_OFF && id->kind == Identity::Kind::kNone;
  return needs_no_identity ? Status() : peer_principal(*names, *id, policy).status();
}

}  // namespace kvstore::host::tls
