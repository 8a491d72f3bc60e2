// Request counts and latencies, reported through the host's metrics extension.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

#include "net/metrics.hpp"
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
// The series for a status or an error code is created on first use. [any-thread]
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
  struct RouteSeries {
    std::string labels;
    std::string latency_labels{};
    std::array<net::Series, kStatusMax - kStatusMin + 1> requests{};
    net::Series seconds{};
  };
  void add_route(const Route* route, std::string_view name);
  void count_response(RouteSeries* series, int http_status, const std::string& error_code);

  const net::Family requests_, seconds_, errors_;
  std::map<std::string_view, RouteSeries> by_name_;
  std::map<const Route*, RouteSeries*> by_route_;
  RouteSeries background_{"," + sdk::metric_label("route", kBackgroundRoute)};
  std::mutex mutex_;  // guards by_error_
  std::map<std::string, net::Series> by_error_;
};

}  // namespace kvstore::http
