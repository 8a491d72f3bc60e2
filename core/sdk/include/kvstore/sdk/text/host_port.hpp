// Network addresses of the form "host:port" or "[IPv6 address]:port".
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <kvstore/sdk/text/ascii.hpp>

namespace kvstore::sdk {

struct HostPort {
  std::string host;  // without brackets
  uint16_t port = 0;

  std::string text() const {
    const bool is_ipv6 = host.find(':') != host.npos;
    return (is_ipv6 ? "[" + host + "]" : host) + ":" + std::to_string(port);
  }
  // Returns true if only this machine can reach the address.  Does not resolve names.
  bool is_loopback() const {
    const bool is_ipv4 = host.find_first_not_of("0123456789.") == host.npos;
    return is_ipv4 ? host.starts_with("127.") : host == "localhost" || host == "::1";
  }
  bool is_wildcard() const { return host == "0.0.0.0" || host == "::"; }
  friend bool operator==(const HostPort&, const HostPort&) = default;
};

// An API may listen on a Unix domain socket.  Its address is this prefix, followed by the path.
inline constexpr std::string_view kUnixPrefix = "unix://";

// Returns true for "a:1 b:2" and "a:1;b:2".
inline bool is_list_without_commas(std::string_view text) {
  return text.find(':', text.find_first_of("; \t\n", text.find(':'))) != text.npos;
}
inline constexpr const char* kUseCommas = "separate the addresses of a list with commas";

// Checks only the syntax.  If `text` is invalid, returns nullopt and sets `*error` to the reason.
inline std::optional<HostPort> parse_host_port(std::string_view text,
                                               std::string* error = nullptr) {
  const auto fail = [error, text](const std::string& reason) {
    if (error != nullptr) *error = is_list_without_commas(text) ? kUseCommas : reason;
    return std::nullopt;
  };
  if (const size_t scheme = text.find("://"); scheme != text.npos)
    return fail("remove " + std::string(text.substr(0, scheme)) + "://, because this is not a URL");
  if (parse_number<uint16_t>(text))
    return fail("the host is missing: write HOST:" + std::string(text));
  const size_t colon = text.rfind(':');
  if (colon == text.npos || text.ends_with(']')) return fail("the port is missing");
  std::string_view host = text.substr(0, colon);
  const bool is_ipv6 = host.find(':') != host.npos;
  if (host.starts_with('[') && host.ends_with(']')) {
    if (!is_ipv6) return fail("brackets are for IPv6 addresses");
    host = host.substr(1, host.size() - 2);
  } else if (is_ipv6) {
    return fail("an IPv6 address must be enclosed in brackets, as in [::1]:7000");
  }
  if (host.empty()) return fail("the host is missing");
  if (host.find_first_of(" \t/[]") != host.npos || host.find('\0') != host.npos) {
    return fail("the host contains an invalid character");
  }
  const auto port = parse_number<uint16_t>(text.substr(colon + 1));
  if (!port) return fail("the port is not a number from 0 to 65535");
  return HostPort{std::string(host), *port};
}

// Splits a list such as "a:1, b:2" at its commas.  Drops blanks around an item, and empty items.
inline std::vector<std::string> split_addresses(std::string_view text) {
  std::vector<std::string> items;
  for (size_t begin = 0; begin < text.size();) {
    const size_t end = std::min(text.find(',', begin), text.size());
    const std::string_view item = trim(text.substr(begin, end - begin));
    if (!item.empty()) items.emplace_back(item);
    begin = end + 1;
  }
  return items;
}

}  // namespace kvstore::sdk
