// Blocking reads and writes with deadlines, over a session of the host's TLS service.
#pragma once

#include <cstdint>
#include <string>

#include <kvstore/sdk/host.hpp>
#include <kvstore/sdk/tls.hpp>

namespace kvstore::transport_thrift {

// Waits for the first byte of an accepted connection, and returns true if it begins a TLS
// handshake. Leaves the byte in the socket. Throws sdk::Error(KVS_E_TIMEOUT).
bool begins_with_tls(int fd, sdk::Host host, uint64_t deadline_ns);

// A deadline of 0 means none. Methods throw sdk::Error: UNAUTHENTICATED if either side refuses a
// certificate, UNREACHABLE if the connection fails, or TIMEOUT.
//
// Concurrency: one thread at a time. Another thread can interrupt a call with shutdown(2).
class TlsSocket {
 public:
  // `fd` is the session's socket. It becomes non-blocking, and must outlive this object.
  TlsSocket(sdk::TlsSession session, int fd, sdk::Host host);

  void handshake(uint64_t deadline_ns);
  std::string principal() const { return session_.principal(); }

  // Returns when read() has input to process.
  void wait_for_input(uint64_t deadline_ns) const;
  // Reads up to `n` bytes and returns the count, or 0 at the end of the connection.
  uint32_t read(uint8_t* to, uint32_t n, uint64_t deadline_ns);
  // Writes at least one byte and returns the count.
  uint32_t write(const uint8_t* from, uint32_t n, uint64_t deadline_ns);
  // Writes what it can without blocking and returns the count. The next write() reports a failure.
  uint32_t try_write(const uint8_t* from, uint32_t n) noexcept;
  // Tells the other side that no more data follows.
  void shutdown() noexcept { session_.shutdown(); }

 private:
  // Throws if the step failed. Otherwise waits for the event that it asks for.
  void await(const sdk::TlsStep& step, uint64_t deadline_ns) const;

  sdk::TlsSession session_;
  const int fd_;
  const sdk::Host host_;
  kvs_error error_ = sdk::make_error();  // of the last step
};

}  // namespace kvstore::transport_thrift
