#include "net/work_pool.hpp"

#include <algorithm>
#include <system_error>
#include <utility>

#include <pthread.h>

namespace kvstore::net {

WorkPool::WorkPool(std::string name, size_t threads, size_t threads_max)
    : name_(std::move(name)), threads_max_(std::min(threads_max, kThreadsMax)) {
  try {
    threads_.reserve(threads_max_);
    while (threads_.size() < std::min(threads, threads_max_)) add_thread();
    watcher_ = std::thread([this] { watch(); });
  } catch (...) {
    stop();
    throw;
  }
}

void WorkPool::add_thread() {
  std::thread thread([this] { work(); });
  ::pthread_setname_np(thread.native_handle(), name_.c_str());
  threads_.push_back(std::move(thread));
}

void WorkPool::submit(std::shared_ptr<Work> work) {
  std::condition_variable* waiter = nullptr;
  {
    std::lock_guard lock(mutex_);
    if (stopping_) return;
    queue_.push_back(std::move(work));
    waiter = next_waiter();
    if (waiter == nullptr) return;
    ++notifying_;
  }
  waiter->notify_one();  // without the lock, which the woken thread needs at once
  --notifying_;
}

std::condition_variable* WorkPool::next_waiter() {
  if (queue_.empty()) return nullptr;
  if (idle_ == 0) return watching_ ? nullptr : &full_;
  return std::exchange(waking_, true) ? nullptr : &ready_;
}

void WorkPool::work() {
  std::unique_lock lock(mutex_);
  while (true) {
    while (queue_.empty() && !stopping_) {
      ++idle_;
      ready_.wait(lock);
      --idle_;
      waking_ = false;
    }
    if (stopping_) return;
    std::shared_ptr<Work> next = std::move(queue_.front());
    queue_.pop_front();
    ++taken_;
    // One thread wakes the next, so that a batch of short work does not wake all of them.
    std::condition_variable* waiter = next_waiter();
    lock.unlock();
    if (waiter != nullptr) waiter->notify_one();
    next->run();
    next.reset();
    lock.lock();
  }
}

void WorkPool::watch() {
  std::unique_lock lock(mutex_);
  while (true) {
    full_.wait(lock, [this] { return stopping_ || is_full(); });
    const uint64_t taken = taken_;
    watching_ = true;
    full_.wait_for(lock, kStall, [this] { return stopping_; });
    watching_ = false;
    if (stopping_) return;
    if (!is_full() || taken_ != taken || threads_.size() == threads_max_) continue;
    try {
      add_thread();
    } catch (const std::system_error&) {
      // The process cannot create more threads. Continue with the existing ones.
    }
  }
}

void WorkPool::stop() {
  std::deque<std::shared_ptr<Work>> dropped;
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
    dropped.swap(queue_);
  }
  ready_.notify_all();
  full_.notify_all();
  // Join the watcher first, so that no more threads are added.
  if (watcher_.joinable()) watcher_.join();
  for (std::thread& thread : threads_) thread.join();
  threads_.clear();
  // Work can finish, and its owner stop the pool, before submit() has returned.
  while (notifying_ != 0) std::this_thread::yield();
}

}  // namespace kvstore::net
