#include "endpoint.hpp"

#include <algorithm>

#include <kvstore/sdk/text/host_port.hpp>

namespace kvstore::client {
namespace {

Error invalid(std::string_view text, std::string_view why) {
  return {ErrorKind::kInvalidArgument, "invalid_argument",
          "server '" + std::string(text) + "': " + std::string(why)};
}

bool is_host_char(char c) {
  const bool alnum = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  return alnum || c == '.' || c == '-' || c == '_' || c == ':' || c == '%';
}

}  // namespace

std::string Endpoint::url() const {
  return "http://" + sdk::HostPort{host, port}.text();
}

Result<Endpoint> parse_endpoint(std::string_view text) {
  std::string_view rest = text;
  if (const auto scheme = rest.find("://"); scheme != std::string_view::npos) {
    if (rest.substr(0, scheme) == "https")
      return invalid(text, "https is not supported, use http://");
    if (rest.substr(0, scheme) != "http") return invalid(text, "expected http://HOST:PORT");
    rest.remove_prefix(scheme + 3);
  }
  if (!rest.empty() && rest.back() == '/') rest.remove_suffix(1);
  std::string error;
  const auto address = sdk::parse_host_port(rest, &error);
  if (!address) return invalid(text, error);
  if (address->host.size() > 253 || !std::ranges::all_of(address->host, is_host_char)) {
    return invalid(text, "expected http://HOST:PORT");
  }
  if (address->port == 0) return invalid(text, "the port must not be 0");
  return Endpoint{address->host, address->port};
}

}  // namespace kvstore::client
