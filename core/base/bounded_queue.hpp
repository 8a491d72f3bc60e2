// A multi-producer, single-consumer queue with item and byte limits, drained in batches.
//
// Lifecycle: producers push until close(); the consumer drains until drain() returns false.
// Concurrency: push() and close() from any thread; drain() from one thread.  A push wakes the
// consumer only when the queue goes from empty to non-empty, so one wake-up serves a whole batch.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <mutex>
#include <utility>
#include <vector>

namespace kvstore {

template <typename T>
class BoundedQueue {
 public:
  BoundedQueue(size_t items_max, size_t bytes_max) : items_max_(items_max), bytes_max_(bytes_max) {}

  // Returns false when the queue is closed or full; `item` is then untouched.  An item larger than
  // bytes_max is accepted when the queue is empty, so that nothing waits forever.
  bool push(T&& item, size_t bytes) {
    std::unique_lock lock(mutex_);
    if (closed_ || items_.size() >= items_max_) return false;
    if (!items_.empty() && bytes_ + bytes > bytes_max_) return false;
    return put(lock, std::move(item), bytes);
  }

  // Like push(), but ignores the limits.  Use it for items that are bounded elsewhere.  Returns
  // false only if the queue is closed.
  bool push_unbounded(T&& item, size_t bytes = 0) {
    std::unique_lock lock(mutex_);
    if (closed_) return false;
    return put(lock, std::move(item), bytes);
  }

  // Waits for items and swaps all of them into `out` (cleared first).  False once closed and empty.
  bool drain(std::vector<T>* out) {
    out->clear();
    std::unique_lock lock(mutex_);
    ready_.wait(lock, [this] { return closed_ || !items_.empty(); });
    return swap_out(out);
  }

  // Refuses further items; queued items can still be drained.
  void close() {
    std::lock_guard lock(mutex_);
    closed_ = true;
    ready_.notify_all();
  }

  size_t size() const {
    std::lock_guard lock(mutex_);
    return items_.size();
  }
  size_t bytes() const {
    std::lock_guard lock(mutex_);
    return bytes_;
  }

 private:
  bool put(std::unique_lock<std::mutex>& lock, T&& item, size_t bytes) {
    items_.push_back(std::move(item));
    bytes_ += bytes;
    const bool was_empty = items_.size() == 1;
    lock.unlock();  // otherwise the consumer wakes up only to wait for the mutex
    if (was_empty) ready_.notify_one();
    return true;
  }
  bool swap_out(std::vector<T>* out) {
    if (items_.empty()) return false;
    out->swap(items_);
    bytes_ = 0;
    return true;
  }

  const size_t items_max_;
  const size_t bytes_max_;
  mutable std::mutex mutex_;
  std::condition_variable ready_;
  std::vector<T> items_;
  size_t bytes_ = 0;
  bool closed_ = false;
};

}  // namespace kvstore
