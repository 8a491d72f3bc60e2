// Keeps reads of ranges from filling the work pool, which lease renewals and point reads also need.
#pragma once

#include <deque>
#include <map>
#include <mutex>
#include <string>

#include "net/work_pool.hpp"

namespace kvstore::api {

// Passes a limited number of scans to the pool.  Clients with waiting scans take turns.
// [any-thread]
class ScanQueue {
 public:
  explicit ScanQueue(net::WorkPool* pool) : pool_(pool) {}

  // Borrows `scan`, which must call finish() once when it runs.
  void submit(const std::string& client, net::Work* scan) {
    std::lock_guard lock(mutex_);
    if (running_ == kRunningMax) return waiting_[client].push_back(scan);
    ++running_;
    pool_->submit({std::shared_ptr<void>(), scan});
  }

  void finish() {
    std::lock_guard lock(mutex_);
    if (waiting_.empty()) {
      --running_;
      return;
    }
    auto next = waiting_.upper_bound(last_client_);
    if (next == waiting_.end()) next = waiting_.begin();
    last_client_ = next->first;
    pool_->submit({std::shared_ptr<void>(), next->second.front()});
    next->second.pop_front();
    if (next->second.empty()) waiting_.erase(next);
  }

 private:
  static constexpr size_t kRunningMax = 16;
  net::WorkPool* const pool_;
  std::mutex mutex_;  // guards the following
  size_t running_ = 0;
  std::map<std::string, std::deque<net::Work*>> waiting_;  // at most one scan for each call
  std::string last_client_;
};

}  // namespace kvstore::api
