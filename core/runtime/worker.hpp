// Takes tasks from a queue in batches, on its own thread or on those of a pool.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <functional>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include <pthread.h>

#include "base/bounded_queue.hpp"
#include "base/log_scope.hpp"
#include "runtime/thread_pool.hpp"

namespace kvstore::node::runtime {

// Lifecycle: start(), push(), then stop(). stop() waits for the queued tasks, unless `run` itself
// abandons them.
template <typename Task>
class Worker {
 public:
  // The queue is unbounded because its producers are bounded, by Raft's in-flight limits.
  Worker() : queue_(SIZE_MAX, SIZE_MAX) {}
  ~Worker() { stop(); }

  // `run` receives all queued tasks at once, one batch at a time, in the caller's LogScope.
  // Without a pool, the worker has a thread called `name`, which has at most 15 characters.
  void start(const char* name, ThreadPool* pool, std::function<void(std::vector<Task>*)> run) {
    pool_ = pool;
    run_ = std::move(run);
    keyspace_ = LogScope::current();
    if (pool != nullptr) return;
    thread_ = std::thread([this, name] {
      const LogScope scope(&keyspace_);
      pthread_setname_np(pthread_self(), name);
      std::vector<Task> batch;
      while (queue_.drain(&batch)) run_(&batch);
    });
  }

  // Returns false after stop().
  bool push(Task task) {
    if (pool_ == nullptr) return queue_.push_unbounded(std::move(task));
    const std::lock_guard lock(mutex_);
    if (!queue_.push_unbounded(std::move(task))) return false;
    if (!std::exchange(is_in_pool_, true)) pool_->post([this] { run_queued(); });
    return true;
  }

  void stop() {
    queue_.close();
    if (thread_.joinable()) thread_.join();
    std::unique_lock lock(mutex_);
    left_pool_.wait(lock, [this] { return !is_in_pool_; });
  }

 private:
  void run_queued() {
    std::unique_lock lock(mutex_);
    while (queue_.size() > 0) {
      lock.unlock();
      {
        const LogScope scope(&keyspace_);
        std::vector<Task> batch;
        queue_.drain(&batch);
        run_(&batch);
      }
      lock.lock();
    }
    is_in_pool_ = false;
    left_pool_.notify_all();
  }

  BoundedQueue<Task> queue_;
  std::function<void(std::vector<Task>*)> run_;
  std::string keyspace_;
  std::thread thread_;

  ThreadPool* pool_ = nullptr;
  std::mutex mutex_;
  std::condition_variable left_pool_;
  bool is_in_pool_ = false;  // run_queued() is posted or running
};

}  // namespace kvstore::node::runtime
