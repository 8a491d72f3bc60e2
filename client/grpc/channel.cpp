#include "channel.hpp"

#include <algorithm>
#include <cerrno>
#include <climits>

#include <poll.h>

namespace kvstore::client {

bool GrpcChannel::is_idle() {
  // The first read takes frames such as GOAWAY.  The second detects a close that followed them.
  return session_ && read_some() && read_some() && session_->can_start();
}

void GrpcChannel::attach(const Poco::Net::StreamSocket&) {
  session_.emplace(endpoint().authority(), endpoint().tls, limits_);
}

void GrpcChannel::detach() {
  session_.reset();
  output_.clear();
  may_have_input_ = false;
}

bool GrpcChannel::try_transfer(Deadline deadline) {
  const auto left_ms =
      std::chrono::ceil<std::chrono::milliseconds>(deadline - Clock::now()).count();
  if (output_.empty()) session_->take_output(&output_);
  pollfd ready{descriptor(), static_cast<short>(output_.empty() ? POLLIN : POLLIN | POLLOUT), 0};
  if (!may_have_input_ &&
      ::poll(&ready, 1, static_cast<int>(std::clamp<int64_t>(left_ms, 0, INT_MAX))) <= 0)
    return true;
  if (ready.revents != POLLOUT) return read_some();
  write_some();
  return true;
}

bool GrpcChannel::write_some() {
  if (output_.empty()) session_->take_output(&output_);
  // After an error, the next read returns the server's response or fails too.
  const ssize_t sent = output_.empty() ? 0 : send(output_);
  if (sent > 0) output_.erase(0, static_cast<size_t>(sent));
  return output_.empty();
}

// Returns false if the connection is unusable.
bool GrpcChannel::read_some() {
  char buffer[64 << 10];
  const ssize_t got = receive(buffer, sizeof buffer);
  may_have_input_ = got > 0 && has_pending();
  if (got < 0) return errno == EAGAIN || errno == EINTR;
  return got > 0 && session_->feed({buffer, static_cast<size_t>(got)});
}

}  // namespace kvstore::client
