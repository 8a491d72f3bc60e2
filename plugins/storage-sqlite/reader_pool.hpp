// A bounded pool of reader connections.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <functional>
#include <memory>
#include <mutex>
#include <vector>

#include <kvstore/sdk/guard.hpp>

namespace kvstore::storage_sqlite {

// Creates a reader when none is idle and fewer than `max` exist.
// Lifecycle: must outlive its leases.
// Concurrency: the pool is thread-safe.  A lease is used by one thread at a time.
template <typename Reader>
class ReaderPool {
 public:
  using Make = std::function<std::unique_ptr<Reader>()>;

  ReaderPool(size_t idle_max, size_t max, Make make)
      : idle_max_(idle_max), max_(max), make_(std::move(make)) {
    idle_.reserve(idle_max);  // so that returning a reader never allocates
  }

  struct Return {
    void operator()(Reader* reader) const { pool->return_reader(std::unique_ptr<Reader>(reader)); }
    ReaderPool* pool;
  };
  // Returns its reader to the pool when destroyed.
  using Lease = std::unique_ptr<Reader, Return>;

  // The behavior when `max` readers are in use: throw BUSY, wait, or exceed the limit.
  enum class AtLimit { kFail, kWait, kExceed };
  Lease take(AtLimit at_limit) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] { return !paused_ && (at_limit != AtLimit::kWait || taken_ < max_); });
    if (taken_ >= max_ && at_limit != AtLimit::kExceed) {
      throw sdk::Error(KVS_E_BUSY, "all " + std::to_string(max_) +
                                       " reader connections are in use (option readers_max)");
    }
    ++taken_;
    if (!idle_.empty()) {
      Lease lease(idle_.back().release(), Return{this});
      idle_.pop_back();
      return lease;
    }
    lock.unlock();
    try {
      return Lease(make_().release(), Return{this});
    } catch (...) {
      return_reader(nullptr);
      throw;
    }
  }

  // Blocks new leases, and waits up to `wait_timeout` for existing ones to end.  Returns true if
  // all have ended.  The caller must call resume() in either case.
  bool pause(std::chrono::milliseconds wait_timeout) {
    std::unique_lock lock(mutex_);
    paused_ = true;
    return changed_.wait_for(lock, wait_timeout, [this] { return taken_ == 0; });
  }
  void resume() {
    std::lock_guard lock(mutex_);
    paused_ = false;
    changed_.notify_all();
  }

  size_t taken() const {
    std::lock_guard lock(mutex_);
    return taken_;
  }

 private:
  void return_reader(std::unique_ptr<Reader> reader) {
    std::lock_guard lock(mutex_);
    --taken_;
    if (reader != nullptr && idle_.size() < idle_max_) idle_.push_back(std::move(reader));
    changed_.notify_all();
  }

  const size_t idle_max_;
  const size_t max_;
  const Make make_;
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<std::unique_ptr<Reader>> idle_;
  size_t taken_ = 0;
  bool paused_ = false;
};

}  // namespace kvstore::storage_sqlite
