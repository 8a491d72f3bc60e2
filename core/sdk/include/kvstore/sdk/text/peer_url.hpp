// etcd gives a member several peer URLs, but a node has one address.
#pragma once

#include <string>
#include <tuple>

#include <kvstore/sdk/text/host_port.hpp>

namespace kvstore::sdk {

// The URL with the lowest rank is the address of the member.  The rule prefers, in this order:
//   1. an address that other machines can reach;
//   2. https;
//   3. IPv4, then IPv6, then a host name;
//   4. the first host in the order of bytes, then the lowest port.
// Among loopback addresses, it only puts IPv6 last.  The first of equal URLs counts.
// Members of all versions must agree on the result, so the rule must not change.
inline auto peer_url_rank(bool has_tls, const HostPort& address) {
  const bool is_ipv4 = address.host.find_first_not_of("0123456789.") == std::string::npos;
  const bool is_ipv6 = address.host.find(':') != std::string::npos;
  if (address.is_loopback())
    return std::tuple(true, false, false, is_ipv6, false, std::string(), decltype(address.port){});
  return std::tuple(false, address.is_wildcard(), !has_tls, !is_ipv4, !is_ipv6, address.host,
                    address.port);
}

}  // namespace kvstore::sdk
