// Waiting for a plugin's threads.  Every wait has a limit, which turns a hang into a failure that
// says what was expected.
#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <string>
#include <thread>

#include "kit/kit.hpp"

namespace kvstore::check {

// The limit for something that normally takes milliseconds.
inline constexpr std::chrono::seconds kWaitLimit{10 * kSanitizerOverhead};

inline void sleep_ms(int ms) {
  std::this_thread::sleep_for(std::chrono::milliseconds(ms));
}

// Polls until the condition holds.  Returns false if it does not within `limit`.
inline bool eventually(const std::function<bool()>& condition,
                       std::chrono::milliseconds limit = kWaitLimit) {
  const auto deadline = std::chrono::steady_clock::now() + limit;
  while (!condition()) {
    if (std::chrono::steady_clock::now() > deadline) return condition();
    sleep_ms(1);
  }
  return true;
}

[[noreturn]] inline void fail_after_wait(const std::string& what) {
  fail("waited " + std::to_string(kWaitLimit.count()) + " s for " + what);
}

// Fails with "waited 10 s for WHAT" unless the condition comes true.
inline void await(const std::string& what, const std::function<bool()>& condition) {
  if (!eventually(condition)) fail_after_wait(what);
}

// Fails with "waited 10 s for WHAT" unless it is destroyed in time.  Put it around a call that may
// block.  Requires fail_without_unwinding().
class Watchdog {
 public:
  explicit Watchdog(const std::string& what)
      : thread_([this, what] {
          std::unique_lock lock(mutex_);
          if (!ended_.wait_for(lock, kWaitLimit, [this] { return done_; })) fail_after_wait(what);
        }) {}
  ~Watchdog() {
    {
      std::lock_guard lock(mutex_);
      done_ = true;
    }
    ended_.notify_one();
    thread_.join();
  }

 private:
  std::mutex mutex_;
  std::condition_variable ended_;
  bool done_ = false;
  std::thread thread_;
};

}  // namespace kvstore::check
