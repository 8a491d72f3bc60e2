// An immutable value that one thread replaces and other threads read.
//
// std::atomic<std::shared_ptr> would do, but ThreadSanitizer reports false races in that of GCC 12.
// Concurrency: [any-thread].  The lock is held only to copy a pointer.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>

namespace kvstore {

template <typename T>
class SharedValue {
 public:
  std::shared_ptr<const T> load() const {
    if (!is_set_.load(std::memory_order_acquire)) return nullptr;
    std::lock_guard lock(mutex_);
    return value_;
  }
  void store(std::shared_ptr<const T> value) {
    std::lock_guard lock(mutex_);
    value_.swap(value);  // the old value is freed outside the lock
    is_set_.store(value_ != nullptr, std::memory_order_release);
  }

 private:
  std::atomic<bool> is_set_{false};  // so that an empty value costs no lock
  mutable std::mutex mutex_;
  std::shared_ptr<const T> value_;
};

}  // namespace kvstore
