#include "request_metrics.hpp"

#include <algorithm>

#include "net/load.hpp"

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
  return route.method == Method::kGet || route.method == Method::kHead ? "read" : "write";
}

}  // namespace

RequestMetrics::RequestMetrics(const sdk::Host& host, const Router& router,
                               std::string_view instance_name)
    : metrics_(host.metrics()) {
  if (metrics_ == nullptr) return;
  instance_ = net::label_value(instance_name);
  background_.labels = route_labels(kBackgroundRoute);
  add_route(nullptr, kNoRoute);
  for (const Route& route : router.routes()) add_route(&route, route.name);
}

std::string RequestMetrics::route_labels(std::string_view name) const {
  return "api=\"" + instance_ + "\",route=\"" + std::string(name) + "\"";
}

void RequestMetrics::add_route(const Route* route, std::string_view name) {
  Series& series = by_name_[name];
  by_route_[route] = &series;
  series.labels = route_labels(name);
  const char* kind = route != nullptr ? latency_kind(*route) : nullptr;
  const std::string labels =
      kind != nullptr ? series.labels + ",kind=\"" + kind + "\"" : series.labels;
  metrics_->series(metrics_->ctx, KVS_METRIC_HISTOGRAM, "kvstore_http_request_seconds",
                   "Time from receiving a request header to sending the response.", labels.c_str(),
                   &series.seconds);
}

uint64_t RequestMetrics::requests_of(Series& series, int http_status) {
  std::atomic<uint64_t>& slot = series.requests[static_cast<size_t>(
      std::clamp(http_status, kStatusMin, kStatusMax) - kStatusMin)];
  if (const uint64_t made = slot.load(std::memory_order_acquire); made != 0) return made;
  std::lock_guard lock(mutex_);
  uint64_t handle = slot.load(std::memory_order_relaxed);
  if (handle != 0) return handle;
  const std::string labels = series.labels + ",code=\"" + std::to_string(http_status) + "\"";
  metrics_->series(metrics_->ctx, KVS_METRIC_COUNTER, "kvstore_http_requests_total",
                   "Completed HTTP requests.", labels.c_str(), &handle);
  slot.store(handle, std::memory_order_release);
  return handle;
}

void RequestMetrics::count_error(const std::string& code) {
  std::lock_guard lock(mutex_);
  auto found = errors_.find(code);
  if (found == errors_.end()) {
    const std::string name = errors_.size() < kErrorCodesMax ? code : kOtherErrors;
    found = errors_.try_emplace(name, 0).first;
    if (found->second == 0) {
      const std::string labels =
          "api=\"" + instance_ + "\",error=\"" + net::label_value(name) + "\"";
      metrics_->series(metrics_->ctx, KVS_METRIC_COUNTER, "kvstore_http_errors_total",
                       "Error responses, by error code.", labels.c_str(), &found->second);
    }
  }
  metrics_->add(metrics_->ctx, found->second, 1);
}

void RequestMetrics::count(const Route* route, int http_status, const std::string& error_code,
                           uint64_t elapsed_ns) {
  if (metrics_ == nullptr) return;
  if (!error_code.empty()) count_error(error_code);
  const auto found = by_route_.find(route);
  if (found == by_route_.end()) return;
  Series& series = *found->second;
  metrics_->add(metrics_->ctx, requests_of(series, http_status), 1);
  metrics_->observe(metrics_->ctx, series.seconds, static_cast<double>(elapsed_ns) * 1e-9);
}

void RequestMetrics::count_background(int http_status, const std::string& error_code) {
  if (metrics_ == nullptr) return;
  if (!error_code.empty()) count_error(error_code);
  metrics_->add(metrics_->ctx, requests_of(background_, http_status), 1);
}

}  // namespace kvstore::http
