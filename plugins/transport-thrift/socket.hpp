// Socket operations that Thrift's classes lack:
// - a connect that another thread can cancel
// - errors that include their cause
// - numeric IPv6 addresses on hosts without IPv6 routes
// - socket options that detect dead peers
//
// Reads and writes use Thrift's TSocket, or TlsSocket.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include <kvstore/sdk/file.hpp>
#include <kvstore/sdk/host.hpp>
#include <kvstore/sdk/host_addresses.hpp>
#include <kvstore/sdk/text/host_port.hpp>

namespace kvstore::transport_thrift {

using Address = sdk::HostPort;

// Throws sdk::Error(KVS_E_INVALID) that quotes `text`.
Address parse_address(std::string_view text);

// Wakes a poll() from any thread. The descriptor stays readable until drain().
class WakeFd {
 public:
  WakeFd();  // throws sdk::Error(KVS_E_IO)

  void notify() noexcept;
  void drain() noexcept;
  int fd() const noexcept { return fd_.get(); }

 private:
  const sdk::Fd fd_;
};

// Connects within `timeout_ms` and returns a blocking descriptor. Throws sdk::Error: UNREACHABLE
// with the cause, TIMEOUT, or CANCELLED if `wake_fd` becomes readable.
int connect_to(const sdk::SocketAddress& address, uint32_t timeout_ms, int wake_fd);

struct Listener {
  int fd = -1;
  uint16_t port = 0;  // the port that was actually bound
};

// Listens on the first resolved address that can be bound. Throws sdk::Error (KVS_E_IO or
// KVS_E_INVALID) with the address and the cause.
Listener listen_on(const Address& address);

// Enables TCP_NODELAY and keep-alive probes. The socket fails if the peer acknowledges neither
// probes nor data for `dead_ms`. Best effort.
void tune(int fd, uint32_t dead_ms) noexcept;

// Waits for poll() `events` on `fd`, or for its end. Returns false at the deadline; 0 means none.
bool wait_ready(int fd, short events, sdk::Host host, uint64_t deadline_ns) noexcept;

// Ends the sending direction and discards input until the other side closes too. Returns false at
// the deadline or if the connection fails. Closing a socket with unread input would reset the
// connection instead, and the other side could lose the last bytes.
bool close_gracefully(int fd, sdk::Host host, uint64_t deadline_ns) noexcept;

// "ip:port".
std::string address_text(const sdk::SocketAddress& address);
// "ip:port" of the other end, or "unknown".
std::string remote_text(int fd);

}  // namespace kvstore::transport_thrift
