// An injected fault that a plugin may wait for.
#pragma once

#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <thread>

#include "interpose.hpp"
#include "kit/kit.hpp"

namespace kvstore::check {

// Like interpose::Fault, but ENOSPC ends two seconds after the plugin first met it.  A plugin may
// wait while the disk is full, and would otherwise never return.
class TimedFault {
 public:
  TimedFault(const std::string& dir, interpose::Kind kind, uint64_t n, int sys_errno, bool sticky) {
    allow_fatal();
    fault_.emplace(dir, kind, n, sys_errno, sticky);
    if (sys_errno == ENOSPC && sticky) timer_ = std::thread([this] { end_later(); });
  }
  TimedFault(const TimedFault&) = delete;
  TimedFault& operator=(const TimedFault&) = delete;
  ~TimedFault() {
    {
      std::lock_guard lock(mutex_);
      stopping_ = true;
    }
    wake_.notify_one();
    if (timer_.joinable()) timer_.join();
  }

  uint64_t hits() {
    std::lock_guard lock(mutex_);
    return fault_ ? fault_->hits() : hits_;
  }
  // True once the time has ended the fault.
  bool expired() {
    std::lock_guard lock(mutex_);
    return !fault_;
  }

 private:
  void end_later() {
    std::unique_lock lock(mutex_);
    for (int ticks = 0; ticks<20 * kSanitizerOverhead; ticks += fault_->hits()> 0 ? 1 : 0) {
      if (wake_.wait_for(lock, std::chrono::milliseconds(100), [&] { return stopping_; })) return;
    }
    hits_ = fault_->hits();
    fault_.reset();
  }

  std::mutex mutex_;
  std::condition_variable wake_;
  std::optional<interpose::Fault> fault_;
  uint64_t hits_ = 0;
  bool stopping_ = false;
  std::thread timer_;
};

// The reason to skip a case whose fault the plugin never met.
inline constexpr const char* kNoFaultHit = "the plugin made no system call that this case can fail";

}  // namespace kvstore::check
