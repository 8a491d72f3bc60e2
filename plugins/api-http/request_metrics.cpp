#include "request_metrics.hpp"

#include <algorithm>

namespace kvstore::http {
namespace {

constexpr std::string_view kNoRoute = "none";
// Limits label cardinality. There are few error codes, but the engine guarantees no bound.
constexpr size_t kErrorCodesMax = 100;
constexpr const char* kOtherErrors = "other";

// Returns the label `kind` of the route's latency histogram, or null if it has none.
const char* latency_kind(const Route& route) {
  // A login waits for a password hash, which says nothing about the speed of writes.
  if (route.route_class == RouteClass::kWaiting || route.name == "login") return "administration";
  if (route.route_class != RouteClass::kData) return nullptr;
  return route.method == "GET" || route.method == "HEAD" ? "read" : "write";
}

}  // namespace

RequestMetrics::RequestMetrics(const sdk::Host& host, const Router& router,
                               std::string_view instance_name)
    : requests_(host, instance_name, KVS_METRIC_COUNTER, "kvstore_http_requests_total",
                "Completed HTTP requests."),
      seconds_(host, instance_name, KVS_METRIC_HISTOGRAM, "kvstore_http_request_seconds",
               "Time from receiving a request header to sending the response."),
      errors_(host, instance_name, KVS_METRIC_COUNTER, "kvstore_http_errors_total",
              "Error responses, by error code.") {
  add_route(nullptr, kNoRoute);
  for (const Route& route : router.routes()) add_route(&route, route.name);
}

void RequestMetrics::add_route(const Route* route, std::string_view name) {
  RouteSeries& series = by_name_[name];
  by_route_[route] = &series;
  series.labels = "," + sdk::metric_label("route", name);
  const char* kind = route != nullptr ? latency_kind(*route) : nullptr;
  series.latency_labels =
      kind != nullptr ? series.labels + "," + sdk::metric_label("kind", kind) : series.labels;
}

void RequestMetrics::count_response(RouteSeries* series, int http_status,
                                    const std::string& error_code) {
  const auto i = static_cast<size_t>(std::clamp(http_status, kStatusMin, kStatusMax) - kStatusMin);
  const auto labels = [&] {
    return series->labels + ",code=\"" + std::to_string(http_status) + '"';
  };
  requests_.add(requests_.find(&series->requests[i], labels), 1);
  if (error_code.empty()) return;
  std::lock_guard lock(mutex_);
  const bool has_room = by_error_.size() < kErrorCodesMax || by_error_.contains(error_code);
  const std::string name = has_room ? error_code : kOtherErrors;
  const auto error_label = [&] { return "," + sdk::metric_label("error", name); };
  errors_.add(errors_.find(&by_error_[name], error_label), 1);
}

void RequestMetrics::count(const Route* route, int http_status, const std::string& error_code,
                           uint64_t elapsed_ns) {
  RouteSeries* const series = by_route_.at(route);
  count_response(series, http_status, error_code);
  const auto labels = [series] { return series->latency_labels; };
  seconds_.observe_ns(seconds_.find(&series->seconds, labels), elapsed_ns);
}

void RequestMetrics::count_background(int http_status, const std::string& error_code) {
  count_response(&background_, http_status, error_code);
}

}  // namespace kvstore::http
