// The settings that docs/reference/settings.md describes as load.*.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>
#include <vector>

#include "base/shared_value.hpp"

namespace kvstore::node::runtime {

struct RateLimit {
  std::string user, role, address, keyspace;            // empty: any
  uint64_t calls_per_second = 0, bytes_per_second = 0;  // 0: no limit
  bool operator==(const RateLimit&) const = default;
};
using RateLimits = std::vector<RateLimit>;

// All keyspaces of a process share one, which a reload of the configuration changes.  [any-thread]
struct LoadOptions {
  std::atomic<uint64_t> slow_ms{100};
  std::atomic<bool> logs_slow{false};
  std::atomic<uint64_t> prefix_depth{2};
  SharedValue<RateLimits> limits;  // null: none
};

}  // namespace kvstore::node::runtime
