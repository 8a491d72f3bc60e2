// Threads that work beside the case's own.
#pragma once

#include <atomic>
#include <exception>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

namespace kvstore::check {

// The first failure of one of its threads fails the case.
class Crew {
 public:
  ~Crew() { join(); }

  // Starts a thread that calls `work` once.
  void run(std::function<void()> work) {
    threads_.emplace_back([this, work = std::move(work)] {
      try {
        work();
      } catch (...) {
        std::lock_guard lock(mutex_);
        if (!failure_) failure_ = std::current_exception();
      }
    });
  }

  // Starts a thread that calls `work` at least once, and then again until finish().
  void repeat(std::function<void()> work) {
    run([this, work = std::move(work)] {
      do {
        work();
      } while (!done_);
    });
  }

  // Waits for the threads, and throws their failure.
  void finish() {
    join();
    if (failure_) std::rethrow_exception(failure_);
  }

 private:
  void join() {
    done_ = true;
    for (std::thread& thread : threads_) thread.join();
    threads_.clear();
  }

  std::atomic<bool> done_ = false;
  std::vector<std::thread> threads_;
  std::mutex mutex_;
  std::exception_ptr failure_;
};

// Runs `work` on a new thread, and waits until that has ended.
inline void on_new_thread(std::function<void()> work) {
  Crew crew;
  crew.run(std::move(work));
  crew.finish();
}

}  // namespace kvstore::check
