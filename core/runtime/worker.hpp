// One thread that takes tasks from a queue in batches.
#pragma once

#include <cstddef>
#include <functional>
#include <thread>
#include <utility>
#include <vector>

#include <pthread.h>

#include "base/bounded_queue.hpp"
#include "base/log_scope.hpp"

namespace kvstore::node::runtime {

// Lifecycle: start(), then stop(). stop() lets the thread finish the queued tasks, unless `run`
// itself abandons them.
template <typename Task>
class Worker {
 public:
  // The queue is unbounded because its producers are bounded, by Raft's in-flight limits.
  Worker() : queue_(SIZE_MAX, SIZE_MAX) {}
  ~Worker() { stop(); }

  // `run` receives all queued tasks at once. `name` is the thread name, at most 15 characters.
  // The thread inherits the caller's LogScope.
  void start(const char* name, std::function<void(std::vector<Task>*)> run) {
    thread_ = std::thread([this, name, keyspace = LogScope::current(), run = std::move(run)] {
      const LogScope scope(&keyspace);
      pthread_setname_np(pthread_self(), name);
      std::vector<Task> batch;
      while (queue_.drain(&batch)) run(&batch);
    });
  }

  // Returns false after stop().
  bool push(Task task) { return queue_.push_unbounded(std::move(task)); }

  void stop() {
    queue_.close();
    if (thread_.joinable()) thread_.join();
  }

 private:
  BoundedQueue<Task> queue_;
  std::thread thread_;
};

}  // namespace kvstore::node::runtime
