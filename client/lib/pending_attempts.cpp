#include "pending_attempts.hpp"

#include <algorithm>

#include <poll.h>

namespace kvstore::client {

PendingAttempts::~PendingAttempts() {
  for (const PendingAttempt& attempt : attempts_) attempt.connection->close();
}

bool PendingAttempts::uses(const Connection& connection) const {
  return std::ranges::any_of(attempts_, [&](const PendingAttempt& attempt) {
    return attempt.connection.get() == &connection;
  });
}

void PendingAttempts::end_by(Deadline deadline) {
  for (PendingAttempt& attempt : attempts_) attempt.ends = std::min(attempt.ends, deadline);
}

std::optional<PendingAttempt> PendingAttempts::take(Deadline until) {
  std::vector<pollfd> sockets;
  sockets.reserve(size());
  for (const PendingAttempt& attempt : attempts_) {
    sockets.push_back({attempt.connection->descriptor(), POLLIN, 0});
    until = std::min(until, attempt.ends);
  }
  const CancelGuard guard(attempts_.front().request.cancel, sockets.front().fd);
  for (Deadline now = Clock::now();;) {
    const auto wait = std::chrono::ceil<std::chrono::milliseconds>(until - now).count();
    ::poll(sockets.data(), sockets.size(), static_cast<int>(std::max<int64_t>(wait, 0)));
    now = Clock::now();
    const auto found = std::ranges::find_if(attempts_, [&](const PendingAttempt& attempt) {
      return now >= attempt.ends || attempt.connection->has_input();
    });
    if (found != attempts_.end()) {
      PendingAttempt attempt = std::move(*found);
      attempts_.erase(found);
      return attempt;
    }
    if (now >= until) return std::nullopt;
  }
}

}  // namespace kvstore::client
