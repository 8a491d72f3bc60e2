// A server's parsed and validated base URL.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include <kvstore/client/result.hpp>

struct sockaddr;

namespace kvstore::client {

struct Endpoint {
  std::string host;
  uint16_t port = 0;
  bool tls = false;

  // "host:port".
  std::string authority() const;
  // "https://host:port" or "http://host:port".
  std::string url() const;

  friend bool operator==(const Endpoint&, const Endpoint&) = default;
};

// Accepts "https://host:port", "http://host:port", "host:port" and IPv6 hosts in brackets, with an
// optional "/" at the end.  `default_tls` applies if there is no scheme.
// Errors: kInvalidArgument, naming `text` and what is wrong with it.
Result<Endpoint> parse_endpoint(std::string_view text, bool default_tls = false);

// Without TLS, a credential may be sent only to a loopback address.
bool is_loopback(const sockaddr* address);
inline constexpr const char* kClearTextError =
    "a credential would cross the network in clear text: use https://";

}  // namespace kvstore::client
