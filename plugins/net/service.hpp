// The interface between a server and its plugin.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include <kvstore/sdk/host.hpp>

#include "net/metrics.hpp"
#include "net/server_options.hpp"
#include "net/session.hpp"
#include "net/web_access.hpp"

namespace kvstore::net {

// The state that all connections of a server share. Outlives the server. [any-thread]
class Service {
 public:
  // Borrows `server_options`. `gauge` reports the number of connections.
  Service(const sdk::Host& service_host, const ServerOptions& server_options,
          const sdk::HostPort& address, Load gauge)
      : host(service_host),
        limits(server_options),
        web_access(limits.allowed_origins, limits.allowed_hosts,
                   address.is_loopback() &&
                       std::ranges::all_of(limits.other_addresses, &sdk::HostPort::is_loopback)),
        connections(std::move(gauge)) {}
  Service(const Service&) = delete;
  Service& operator=(const Service&) = delete;
  virtual ~Service() = default;

  // Called for each event loop, in the order of SessionContext::loop_index, before it starts.
  virtual void add_loop(EventLoop* loop) = 0;
  // Returns the session for a connection that has sent `start`, or null to wait for more bytes.
  virtual std::unique_ptr<Session> open_session(std::string_view start, SessionContext context) = 0;
  // Returns what to send to a connection that is closed because it exceeds `limit`.
  virtual std::string refusal(const char* /*option*/, uint64_t /*limit*/) { return {}; }
  // Runs on an event loop after each turn.
  virtual void after_turn() {}

  const sdk::Host host;
  const ServerOptions& limits;
  const WebAccess web_access;
  Load connections;
  std::atomic<uint64_t> memory_bytes{0};  // counted against limits.max_memory_bytes
};

}  // namespace kvstore::net
