// The TLS settings of one server.
#pragma once

#include <atomic>
#include <initializer_list>
#include <string>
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

  // Clients often show only a timeout.  Anyone can cause these lines, so most are for debugging.
  void log_refusal(const std::string& why) const {
    constexpr uint64_t kIntervalNs = 10'000'000'000;
    const uint64_t now_ns = host.now_ns();
    uint64_t due_ns = next_log_ns.load();
    const bool is_due =
        now_ns >= due_ns && next_log_ns.compare_exchange_strong(due_ns, now_ns + kIntervalNs);
    host.log(is_due ? KVS_LEVEL_INFO : KVS_LEVEL_DEBUG, "TLS handshake failed: " + why);
  }

  const sdk::Host host;
  const sdk::Tls tls;
  mutable std::atomic<uint64_t> next_log_ns{0};
};

}  // namespace kvstore::net
