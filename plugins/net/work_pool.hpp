// A thread pool that keeps blocking work off the event loops.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

namespace kvstore::net {

class Work {
 public:
  virtual ~Work() = default;
  virtual void run() noexcept = 0;
};

// Runs work in FIFO order.
//
// A few threads are enough for short tasks, but long scans or a slow disk can block them all. If
// the queue makes no progress for kStall, the pool adds a thread, up to kThreadsMax.
//
// Lifecycle: construct, stop(). Concurrency: submit() is [any-thread].
class WorkPool {
 public:
  static constexpr size_t kThreadsMax = 256;
  static constexpr std::chrono::milliseconds kStall{10};

  // `name` is the name of the worker threads. `threads_max` can lower kThreadsMax.
  WorkPool(std::string name, size_t threads, size_t threads_max = kThreadsMax);
  ~WorkPool() { stop(); }
  WorkPool(const WorkPool&) = delete;
  WorkPool& operator=(const WorkPool&) = delete;

  // After stop() the work is destroyed without being run.
  void submit(std::shared_ptr<Work> work);
  // Discards queued work and waits for running work to finish.
  void stop();

 private:
  void add_thread();
  void work();
  void watch();
  // Returns the condition to signal for queued work: that of an idle thread if there is one,
  // otherwise that of the watcher. Returns null if no signal is needed. Requires mutex_.
  std::condition_variable* next_waiter();
  bool is_full() const { return !queue_.empty() && idle_ == 0; }

  const std::string name_;
  const size_t threads_max_;
  std::atomic<size_t> notifying_{0};  // calls of submit() that still use a condition
  std::mutex mutex_;                  // guards what follows
  std::condition_variable ready_, full_;
  std::deque<std::shared_ptr<Work>> queue_;
  std::vector<std::thread> threads_;
  std::thread watcher_;
  size_t idle_ = 0;
  uint64_t taken_ = 0;
  bool waking_ = false;    // a thread was notified but has not woken yet
  bool watching_ = false;  // the watcher measures how long the pool is full
  bool stopping_ = false;
};

}  // namespace kvstore::net
