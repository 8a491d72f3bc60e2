#include "endpoint.hpp"

#include <algorithm>

#include <kvstore/sdk/text/host_port.hpp>

#include <netinet/in.h>

namespace kvstore::client {
namespace {

constexpr const char* kExpectedUrl = "expected http://HOST:PORT or https://HOST:PORT";

Error invalid(std::string_view text, std::string_view why) {
  return {ErrorKind::kInvalidArgument, "invalid_argument",
          "server '" + std::string(text) + "': " + std::string(why)};
}

bool is_host_char(char c) {
  const bool alnum = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  return alnum || c == '.' || c == '-' || c == '_' || c == ':' || c == '%';
}

}  // namespace

std::string Endpoint::authority() const {
  return sdk::HostPort{host, port}.text();
}

std::string Endpoint::url() const {
  return (tls ? "https://" : "http://") + authority();
}

bool is_loopback(const sockaddr* address) {
  if (address->sa_family == AF_INET) {
    return ntohl(reinterpret_cast<const sockaddr_in*>(address)->sin_addr.s_addr) >> 24 == 127;
  }
  if (address->sa_family != AF_INET6) return false;
  const in6_addr& ip = reinterpret_cast<const sockaddr_in6*>(address)->sin6_addr;
  return IN6_IS_ADDR_LOOPBACK(&ip) || (IN6_IS_ADDR_V4MAPPED(&ip) && ip.s6_addr[12] == 127);
}

Result<Endpoint> parse_endpoint(std::string_view text, bool default_tls) {
  // The message must not repeat a password.
  if (const size_t at = text.rfind('@'); at != text.npos) {
    return invalid(text.substr(at + 1), "a URL cannot hold a user or a password: use --user");
  }
  if (sdk::is_list_without_commas(text)) return invalid(text, sdk::kUseCommas);
  std::string_view rest = text;
  bool tls = default_tls;
  if (const auto scheme = rest.find("://"); scheme != std::string_view::npos) {
    tls = rest.substr(0, scheme) == "https";
    if (!tls && rest.substr(0, scheme) != "http") return invalid(text, kExpectedUrl);
    rest.remove_prefix(scheme + 3);
  }
  if (!rest.empty() && rest.back() == '/') rest.remove_suffix(1);
  if (const size_t path = rest.find('/'); path != rest.npos) {
    if (rest.substr(path) != "/api/v1") return invalid(text, "remove the path after the port");
    rest = rest.substr(0, path);
  }
  std::string error;
  const auto address = sdk::parse_host_port(rest, &error);
  if (!address) return invalid(text, error);
  if (address->host.size() > 253 || !std::ranges::all_of(address->host, is_host_char)) {
    return invalid(text, kExpectedUrl);
  }
  if (address->port == 0) return invalid(text, "the port must not be 0");
  return Endpoint{address->host, address->port, tls};
}

}  // namespace kvstore::client
