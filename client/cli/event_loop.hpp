// A single-threaded loop that waits for signals and for tasks posted by other threads.
#pragma once

#include <chrono>
#include <csignal>
#include <functional>
#include <mutex>
#include <optional>
#include <vector>

namespace kvstore::cli {

// The constructor permanently blocks signals in the calling thread and in threads that it starts
// later.  Create the loop before any other thread, and only in the last command of the process.
class EventLoop {
 public:
  using Clock = std::chrono::steady_clock;

  EventLoop();
  EventLoop(const EventLoop&) = delete;
  EventLoop& operator=(const EventLoop&) = delete;

  // [any-thread]  Runs `task` in a later wait().
  void post(std::function<void()> task);

  // Waits for a signal and returns it.  Returns nullopt after running posted tasks, or at `until`.
  std::optional<siginfo_t> wait(Clock::time_point until);

  // The signals that were blocked when the process began.
  const sigset_t& inherited_mask() const { return inherited_mask_; }

 private:
  sigset_t waited_for_{}, inherited_mask_{};
  std::mutex mutex_;
  std::vector<std::function<void()>> tasks_;
};

}  // namespace kvstore::cli
