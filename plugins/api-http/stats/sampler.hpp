// Samples the host's metrics on the thread `http-stats`. Hands the statistics to the node after
// each sample, so that other members can ask for them.
#pragma once

#include <cstdint>
#include <mutex>
#include <string>
#include <thread>

#include <kvstore/sdk/engine.hpp>
#include <kvstore/sdk/host.hpp>

#include "stats/history.hpp"

namespace kvstore::http {

// Lifecycle: the constructor starts the thread, and the destructor joins it.
// Concurrency: [any-thread].
class StatsSampler {
 public:
  StatsSampler(sdk::Engine engine, sdk::Host host);

  // See StatsHistory::document(). It takes milliseconds, so do not call it on an event loop.
  std::string document(uint64_t since_ms) const;

 private:
  uint64_t now_ms() const;
  void run(const std::stop_token& stop);

  const sdk::Engine engine_;
  const sdk::Host host_;
  mutable std::mutex mutex_;  // guards history_
  StatsHistory history_;
  std::jthread thread_;
};

}  // namespace kvstore::http
