// Call counts and latencies, reported through the host's metrics extension.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_map>

#include "net/metrics.hpp"
#include "rpc/router.hpp"

namespace kvstore::grpc {

// A series is created on first use.  [any-thread]
class RequestMetrics {
 public:
  RequestMetrics(const sdk::Host& host, const Router& router, std::string_view instance_name);

  // Records the end of a call.  `method` is null if it is unknown.
  void count(const Method* method, Code code);
  // Records the duration of a call, unless the method uses a stream.
  void observe(const Method& method, uint64_t elapsed_ns);

 private:
  struct MethodSeries {
    std::string labels;
    std::array<net::Series, kCodeCount> requests{};
    net::Series seconds{0};
  };

  const net::Family requests_, seconds_;
  std::unordered_map<const Method*, MethodSeries> series_;  // only the constructor adds entries
};

}  // namespace kvstore::grpc
