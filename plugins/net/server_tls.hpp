// The TLS settings of one server.
#pragma once

#include <initializer_list>
#include <string_view>

#include <kvstore/sdk/host.hpp>
#include <kvstore/sdk/tls.hpp>

namespace kvstore::net {

// Construct it in the plugin's open().  Outlives the sockets.  [any-thread]
struct ServerTls {
  // `protocols` is the list for ALPN, best first.
  ServerTls(const kvs_host* raw, std::initializer_list<std::string_view> protocols)
      : host(raw), tls(raw, KVS_TLS_CLIENTS, protocols) {}

  bool is_off() const { return tls.mode() == KVS_TLS_OFF; }
  bool is_required() const { return !is_off() && tls.mode() != KVS_TLS_OPTIONAL; }

  const sdk::Host host;
  const sdk::Tls tls;
};

}  // namespace kvstore::net
