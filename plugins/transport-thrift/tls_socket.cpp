#include "tls_socket.hpp"

#include <utility>

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>

#include "socket.hpp"

namespace kvstore::transport_thrift {

namespace {

void wait_or_throw(int fd, short events, sdk::Host host, uint64_t deadline_ns) {
  if (!wait_ready(fd, events, host, deadline_ns)) throw sdk::Error(KVS_E_TIMEOUT, "timed out");
}

}  // namespace

bool begins_with_tls(int fd, sdk::Host host, uint64_t deadline_ns) {
  wait_or_throw(fd, POLLIN, host, deadline_ns);
  char first = 0;
  return ::recv(fd, &first, 1, MSG_PEEK | MSG_DONTWAIT) == 1 && first == sdk::kTlsFirstByte;
}

TlsSocket::TlsSocket(sdk::TlsSession session, int fd, sdk::Host host)
    : session_(std::move(session)), fd_(fd), host_(host) {
  ::fcntl(fd, F_SETFL, ::fcntl(fd, F_GETFL, 0) | O_NONBLOCK);
}

void TlsSocket::await(const sdk::TlsStep& step, uint64_t deadline_ns) const {
  if (!step.ok()) throw sdk::Error(step.status, error_.message, error_.sys_errno);
  if (step.want == KVS_TLS_WANT_NOTHING) return;
  wait_or_throw(fd_, step.want == KVS_TLS_WANT_READ ? POLLIN : POLLOUT, host_, deadline_ns);
}

void TlsSocket::handshake(uint64_t deadline_ns) {
  sdk::TlsStep step;
  do {
    step = session_.handshake(&error_);
    await(step, deadline_ns);
  } while (step.want != KVS_TLS_WANT_NOTHING);
}

void TlsSocket::wait_for_input(uint64_t deadline_ns) const {
  if (!session_.has_pending_input()) wait_or_throw(fd_, POLLIN, host_, deadline_ns);
}

uint32_t TlsSocket::read(uint8_t* to, uint32_t n, uint64_t deadline_ns) {
  for (;;) {
    const sdk::TlsStep step = session_.read({reinterpret_cast<char*>(to), n}, &error_);
    if (step.status == KVS_E_END) return 0;
    if (step.ok() && step.bytes != 0) return static_cast<uint32_t>(step.bytes);
    await(step, deadline_ns);
  }
}

uint32_t TlsSocket::write(const uint8_t* from, uint32_t n, uint64_t deadline_ns) {
  for (;;) {
    const sdk::TlsStep step = session_.write(sdk::view({from, n}), &error_);
    if (step.ok() && step.bytes != 0) return static_cast<uint32_t>(step.bytes);
    await(step, deadline_ns);
  }
}

uint32_t TlsSocket::try_write(const uint8_t* from, uint32_t n) noexcept {
  const sdk::TlsStep step = session_.write(sdk::view({from, n}));
  return step.ok() ? static_cast<uint32_t>(step.bytes) : 0;
}

}  // namespace kvstore::transport_thrift
