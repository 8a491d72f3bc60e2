#include "event_loop.hpp"

#include <algorithm>

#include <unistd.h>

namespace kvstore::cli {

EventLoop::EventLoop() {
  ::sigemptyset(&waited_for_);
  for (const int signal : {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGCHLD, SIGRTMIN}) {
    ::sigaddset(&waited_for_, signal);
  }
  // If SIGCHLD was inherited as ignored, the child's exit status would be discarded.
  ::signal(SIGCHLD, SIG_DFL);
  ::pthread_sigmask(SIG_BLOCK, &waited_for_, &inherited_mask_);
  // Poco blocks it before main().
  ::sigdelset(&inherited_mask_, SIGPIPE);
}

void EventLoop::post(std::function<void()> task) {
  {
    const std::lock_guard lock(mutex_);
    tasks_.push_back(std::move(task));
  }
  ::kill(::getpid(), SIGRTMIN);
}

std::optional<siginfo_t> EventLoop::wait(Clock::time_point until) {
  using std::chrono::nanoseconds;
  const auto left = std::max<nanoseconds>(until - Clock::now(), nanoseconds(0)).count();
  constexpr int64_t kSecond = 1'000'000'000;
  const timespec limit{static_cast<time_t>(left / kSecond), static_cast<long>(left % kSecond)};
  siginfo_t signal{};
  const int number = ::sigtimedwait(&waited_for_, &signal, &limit);
  if (number > 0 && number != SIGRTMIN) return signal;
  std::vector<std::function<void()>> tasks;
  {
    const std::lock_guard lock(mutex_);
    tasks.swap(tasks_);
  }
  for (const auto& task : tasks) task();
  return std::nullopt;
}

}  // namespace kvstore::cli
