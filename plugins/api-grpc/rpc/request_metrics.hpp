// Call counts and latencies, reported through the host's metrics extension.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_map>

#include "rpc/router.hpp"

namespace kvstore::grpc {

// A series is created on first use.  Does nothing if the host has no metrics.  [any-thread]
class RequestMetrics {
 public:
  RequestMetrics(const sdk::Host& host, const Router& router, std::string_view instance_name);

  // Records the end of a call.  `method` is null if it is unknown.
  void count(const Method* method, Code code);
  // Records the duration of a call, unless the method uses a stream.
  void observe(const Method& method, uint64_t elapsed_ns);

 private:
  static constexpr size_t kCodeCount = static_cast<size_t>(Code::kUnauthenticated) + 1;
  struct Series {
    std::string labels;
    std::array<std::atomic<uint64_t>, kCodeCount> requests{};  // handles; 0: not created yet
    std::atomic<uint64_t> seconds{0};
  };

  const kvs_metrics* const metrics_;
  std::unordered_map<const Method*, Series> series_;  // only the constructor adds entries
};

}  // namespace kvstore::grpc
