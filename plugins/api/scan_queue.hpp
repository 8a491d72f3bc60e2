// Keeps reads of ranges from filling the work pool, which lease renewals and point reads also need.
#pragma once

#include <deque>
#include <map>
#include <mutex>
#include <string>

#include <kvstore/abi/api.h>
#include <kvstore/sdk/slice.hpp>

#include "net/work_pool.hpp"

namespace kvstore::api {

// Passes a limited number of scans to the pool.  Clients with waiting scans take turns, and so do
// the connections of one client.  [any-thread]
class ScanQueue {
 public:
  explicit ScanQueue(net::WorkPool* pool) : pool_(pool) {}

  // Borrows `scan`, which must call finish() once when it runs.
  void submit(const kvs_call& caller, net::Work* scan) {
    std::lock_guard lock(mutex_);
    if (running_ < kRunningMax) {
      ++running_;
      return pool_->submit({std::shared_ptr<void>(), scan});
    }
    const std::string connection(sdk::view(caller.remote_address));
    std::string client = connection.substr(0, connection.rfind(':'));
    client.append(sdk::view(caller.principal)).append(sdk::view(caller.credential));
    clients_.waiting[client].waiting[connection].push_back(scan);
  }

  void finish() {
    std::lock_guard lock(mutex_);
    if (clients_.waiting.empty()) {
      --running_;
      return;
    }
    const auto client = clients_.next();
    const auto connection = client->second.next();
    pool_->submit({std::shared_ptr<void>(), connection->second.front()});
    connection->second.pop_front();
    if (connection->second.empty()) client->second.waiting.erase(connection);
    if (client->second.waiting.empty()) clients_.waiting.erase(client);
  }

 private:
  template <typename Queue>
  struct RoundRobin {
    std::map<std::string, Queue> waiting;
    std::string last;

    typename std::map<std::string, Queue>::iterator next() {
      auto found = waiting.upper_bound(last);
      if (found == waiting.end()) found = waiting.begin();
      last = found->first;
      return found;
    }
  };

  static constexpr size_t kRunningMax = 16;
  net::WorkPool* const pool_;
  std::mutex mutex_;  // guards the following
  size_t running_ = 0;
  RoundRobin<RoundRobin<std::deque<net::Work*>>> clients_;  // at most one scan for each call
};

}  // namespace kvstore::api
