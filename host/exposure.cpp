#include "host/exposure.hpp"

#include <fmt/format.h>
#include <netdb.h>
#include <netinet/in.h>

#include "host/config_checks.hpp"
#include "host/json_check.hpp"

namespace kvstore::host {
namespace {

bool is_loopback_socket(const sockaddr* address) {
  if (address->sa_family == AF_INET) {
    const in_addr ip = reinterpret_cast<const sockaddr_in*>(address)->sin_addr;
    return ntohl(ip.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
  }
  const in6_addr* ip = &reinterpret_cast<const sockaddr_in6*>(address)->sin6_addr;
  return IN6_IS_ADDR_LOOPBACK(ip) ||
         (IN6_IS_ADDR_V4MAPPED(ip) && ip->s6_addr[12] == IN_LOOPBACKNET);
}

// Returns true only if it is certain that no other machine can connect.
bool is_local_listener(const std::string& listen) {
  if (listen.starts_with(sdk::kUnixPrefix)) return true;
  const Result<sdk::HostPort> address = parse_address(listen);
  if (!address) return false;
  if (address->is_loopback()) return true;
  const addrinfo hints{};
  addrinfo* found = nullptr;
  if (::getaddrinfo(address->host.c_str(), nullptr, &hints, &found) != 0) return false;
  bool is_local = true;
  for (const addrinfo* at = found; at != nullptr; at = at->ai_next)
    is_local = is_local && is_loopback_socket(at->ai_addr);
  ::freeaddrinfo(found);
  return is_local;
}

// Returns the addresses at which an API serves clients without a certificate.
std::vector<std::string> anonymous_listeners(const ApiChoice& api, const TlsConfig& tls) {
  const Json options = Json::parse(api.options_json);
  std::vector<std::string> addresses;
  const auto add_list = [&](const char* option) {
    for (const Json& one : options.value(option, Json())) {
      if (one.is_string()) addresses.push_back(one.get<std::string>());
    }
  };
  const bool needs_certificate = tls.client_certificate == "required";
  if (!needs_certificate || options.value("plain", Json()) == true) addresses.push_back(api.listen);
  if (!needs_certificate) add_list("other_addresses");
  add_list("plain_addresses");
  return addresses;
}

// Returns the addresses at which other machines get data without a login.
std::vector<std::string> open_api_addresses(const Config& c) {
  std::vector<std::string> open;
  if (c.auth.required) return open;
  for (const ApiChoice& api : c.apis) {
    if (base_name(api.plugin) == "api-grpc" && is_monitoring(api.options_json)) continue;
    for (const std::string& address : anonymous_listeners(api, c.tls)) {
      if (!is_local_listener(address)) open.push_back(address);
    }
  }
  return open;
}

}  // namespace

Status check_exposure(const Config& c) {
  if (c.insecure) return Status();
  std::vector<std::string> problems, remedies;
  if (const std::vector<std::string> open = open_api_addresses(c); !open.empty()) {
    problems.push_back(fmt::format("clients on {} need no login", fmt::join(open, ", ")));
    remedies.emplace_back("auth.required=true (even after 'auth on')");
  }
  const bool verifies_peers =
      c.tls.mode(KVS_TLS_PEERS) == KVS_TLS_REQUIRED && !c.tls.self_signed_peers;
  const bool has_open_peers = !verifies_peers && !is_local_listener(c.bind_address);
  if (has_open_peers)
    problems.push_back(fmt::format("other nodes on {} need no certificate", c.bind_address));
  if (problems.empty()) return Status();
  if (!c.tls.has_files()) {
    remedies.emplace_back("tls.dir");
  } else if (has_open_peers) {
    remedies.emplace_back("tls.peers=required");
  }
  return invalid(fmt::format(
      "this node would be open to the network: {}. To secure it, set {}; see "
      "docs/operate/security.md. To leave it open, set insecure=true, or KVSTORE_INSECURE=true",
      fmt::join(problems, ", and "), fmt::join(remedies, " and ")));
}

}  // namespace kvstore::host
