// Request counts and latencies, reported through the host's metrics extension.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

#include <kvstore/sdk/host.hpp>

#include "router.hpp"

namespace kvstore::http {

// The label `route` of the requests that a client has marked as polling.
inline constexpr std::string_view kBackgroundRoute = "background";

// Exports these metrics:
// - kvstore_http_requests_total{api,route,code="200"}
// - kvstore_http_request_seconds{api,route,kind}: from the end of the request header to the last
//   byte of the response
// - kvstore_http_errors_total{api,error="not_leader"}
//
// The series for a status or an error code is created on first use. Does nothing if the host has no
// metrics extension. [any-thread]
class RequestMetrics {
 public:
  RequestMetrics(const sdk::Host& host, const Router& router, std::string_view instance_name);
  // Records a response. `route` is null if no route matched. `error_code` is empty on success.
  void count(const Route* route, int http_status, const std::string& error_code,
             uint64_t elapsed_ns);
  // Like count(), for kBackgroundRoute. The request is not timed.
  void count_background(int http_status, const std::string& error_code);

 private:
  static constexpr int kStatusMin = 200, kStatusMax = 599;
  struct Series {
    std::string labels;
    std::array<std::atomic<uint64_t>, kStatusMax - kStatusMin + 1> requests{};  // 0: no series yet
    uint64_t seconds = 0;
  };
  std::string route_labels(std::string_view name) const;
  void add_route(const Route* route, std::string_view name);
  void count_error(const std::string& code);
  uint64_t requests_of(Series& series, int http_status);

  const kvs_metrics* metrics_;
  std::map<std::string_view, Series> by_name_;
  std::map<const Route*, Series*> by_route_;
  Series background_;
  std::string instance_;                    // escaped for use in a label
  std::map<std::string, uint64_t> errors_;  // by code
  std::mutex mutex_;                        // guards errors_ and the creation of series
};

}  // namespace kvstore::http
