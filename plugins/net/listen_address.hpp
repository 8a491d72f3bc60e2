// The addresses on which a server listens.
#pragma once

#include <string>

#include <kvstore/sdk/text/host_port.hpp>

namespace kvstore::net {

struct ListenAddress : sdk::HostPort {
  std::string path{};     // of a Unix domain socket; the host is then "localhost"
  bool is_plain = false;  // without TLS, whatever tls.clients says

  std::string name() const { return path.empty() ? text() : std::string(sdk::kUnixPrefix) + path; }
};

// Parses "host:port", "[v6]:port", ":port" (all addresses) or "unix://path". Throws
// sdk::Error(KVS_E_INVALID).
ListenAddress parse_listen_address(const std::string& text);

}  // namespace kvstore::net
