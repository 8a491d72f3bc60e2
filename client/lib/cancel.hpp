// The shared state of a CancelToken.  Cancelling wakes sleeping calls and shuts down their sockets.
#pragma once

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <thread>
#include <vector>

#include <kvstore/client/limits.hpp>

namespace kvstore::client {

class CancelState {
 public:
  void cancel();
  bool is_cancelled() const;
  // Sleeps for `time`, or until cancelled.
  void sleep(std::chrono::milliseconds time);

 private:
  friend class CancelGuard;
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  bool cancelled_ = false;
  std::vector<int> sockets_;  // duplicated, so that a descriptor cannot be closed and reused
};

// Sleeps for `time`, or until the token in `limits` is cancelled.
inline void sleep_unless_cancelled(const CallLimits& limits, std::chrono::milliseconds time) {
  if (limits.cancel) {
    limits.cancel->state().sleep(time);
  } else {
    std::this_thread::sleep_for(time);
  }
}

// Registers a socket to be shut down on cancellation, for the lifetime of the guard.
class CancelGuard {
 public:
  // Does nothing if `state` is null.
  CancelGuard(CancelState* state, int socket);
  ~CancelGuard();
  CancelGuard(const CancelGuard&) = delete;
  CancelGuard& operator=(const CancelGuard&) = delete;

 private:
  CancelState* state_;
  int duplicate_ = -1;
};

}  // namespace kvstore::client
