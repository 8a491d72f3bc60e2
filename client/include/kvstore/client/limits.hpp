// Deadlines and cancellation for client calls.
#pragma once

#include <chrono>
#include <memory>
#include <optional>

namespace kvstore::client {

class CancelState;

// Cancels the calls that use it.  Cancellation is permanent, and copies share the same state.
//
// A cancelled call returns immediately, even while waiting for a response.  Only a connection
// attempt can delay it, by at most 2 s.  The call fails with kCancelled if it is known to have had
// no effect.  A write that was already sent fails with kUnknownOutcome.
//
// Threads: cancel() and is_cancelled() are thread-safe.
class CancelToken {
 public:
  CancelToken();
  void cancel() const;
  bool is_cancelled() const;

  // For internal use by the library.
  CancelState& state() const { return *state_; }

 private:
  std::shared_ptr<CancelState> state_;
};

// Limits for one or more calls, in addition to ClientOptions::timeout.
struct CallLimits {
  // If set, calls end at this time even if their timeout has not expired.
  std::optional<std::chrono::steady_clock::time_point> deadline;
  std::optional<CancelToken> cancel;
};

}  // namespace kvstore::client
