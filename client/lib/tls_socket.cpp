#include "tls_socket.hpp"

#include <algorithm>
#include <cerrno>
#include <climits>

#include <Poco/Net/NetException.h>
#include <Poco/Net/StreamSocketImpl.h>
#include <poll.h>

namespace kvstore::client {
namespace {

using TimePoint = std::chrono::steady_clock::time_point;

// Returns false if the deadline has passed.
bool wait_for_socket(int fd, short events, TimePoint deadline) {
  const auto left = deadline - std::chrono::steady_clock::now();
  const auto left_ms = std::chrono::ceil<std::chrono::milliseconds>(left).count();
  if (left_ms <= 0) return false;
  pollfd polled{fd, events, 0};
  return ::poll(&polled, 1, static_cast<int>(std::min<int64_t>(left_ms, INT_MAX))) != 0;
}

class TlsSocket final : public Poco::Net::StreamSocketImpl {
 public:
  TlsSocket(TlsStream& tls, int fd) : StreamSocketImpl(fd), tls_(tls) {}

  using SocketImpl::receiveBytes;
  using SocketImpl::sendBytes;

  int sendBytes(const void* buffer, int length, int) override {
    const TimePoint deadline = deadline_after(send_timeout_);
    const auto* data = static_cast<const char*>(buffer);
    for (int sent = 0; sent < length;) {
      const ssize_t taken = tls_.write(data + sent, static_cast<size_t>(length - sent));
      if (taken < 0) wait(deadline);
      if (taken > 0) sent += static_cast<int>(taken);
    }
    return length;
  }

  int receiveBytes(void* buffer, int length, int) override {
    const TimePoint deadline = deadline_after(receive_timeout_);
    while (true) {
      const ssize_t got = tls_.read(static_cast<char*>(buffer), static_cast<size_t>(length));
      if (got >= 0) return static_cast<int>(got);
      wait(deadline);
    }
  }

  void setSendTimeout(const Poco::Timespan& timeout) override { send_timeout_ = timeout; }
  void setReceiveTimeout(const Poco::Timespan& timeout) override { receive_timeout_ = timeout; }
  // The descriptor is borrowed.
  void close() override { reset(); }

 private:
  ~TlsSocket() override { reset(); }

  static TimePoint deadline_after(const Poco::Timespan& timeout) {
    return std::chrono::steady_clock::now() +
           std::chrono::microseconds(timeout.totalMicroseconds());
  }

  // Call after a failed read or write.  Returns when it can be repeated, or throws.
  void wait(TimePoint deadline) {
    if (errno != EAGAIN) throw Poco::Net::ConnectionResetException();
    if (!wait_for_socket(sockfd(), tls_.events(), deadline)) throw Poco::TimeoutException();
  }

  TlsStream& tls_;
  Poco::Timespan send_timeout_, receive_timeout_;
};

}  // namespace

std::optional<std::string> finish_handshake(TlsStream& tls, int fd, TimePoint deadline) {
  while (tls.handshake() != 0) {
    if (errno != EAGAIN) return tls.error();
    if (!wait_for_socket(fd, tls.events(), deadline)) {
      return "the TLS handshake timed out (does this port use TLS?)";
    }
  }
  return std::nullopt;
}

Poco::Net::StreamSocket make_tls_socket(TlsStream& tls, int fd) {
  return Poco::Net::StreamSocket(new TlsSocket(tls, fd));
}

}  // namespace kvstore::client
