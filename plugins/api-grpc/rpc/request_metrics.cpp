#include "rpc/request_metrics.hpp"

#include "net/load.hpp"

namespace kvstore::grpc {

RequestMetrics::RequestMetrics(const sdk::Host& host, const Router& router,
                               std::string_view instance_name)
    : metrics_(host.metrics()) {
  if (metrics_ == nullptr) return;
  const std::string prefix = "api=\"" + net::label_value(instance_name) + "\",method=\"";
  series_[nullptr].labels = prefix + "none\"";
  for (const auto& [path, method] : router.methods()) {
    series_[&method].labels = prefix + path.substr(1) + "\"";
  }
}

void RequestMetrics::count(const Method* method, Code code) {
  static constexpr const char* kLabels[kCodeCount] = {"OK",
                                                      "CANCELLED",
                                                      "UNKNOWN",
                                                      "INVALID_ARGUMENT",
                                                      "DEADLINE_EXCEEDED",
                                                      "NOT_FOUND",
                                                      "ALREADY_EXISTS",
                                                      "PERMISSION_DENIED",
                                                      "RESOURCE_EXHAUSTED",
                                                      "FAILED_PRECONDITION",
                                                      "ABORTED",
                                                      "OUT_OF_RANGE",
                                                      "UNIMPLEMENTED",
                                                      "INTERNAL",
                                                      "UNAVAILABLE",
                                                      "DATA_LOSS",
                                                      "UNAUTHENTICATED"};
  const auto found = series_.find(method);
  if (found == series_.end()) return;
  Series& series = found->second;
  const auto index = static_cast<size_t>(code);
  uint64_t handle = series.requests[index];
  if (handle == 0) {  // threads that race here get the same handle
    const std::string labels = series.labels + ",code=\"" + kLabels[index] + "\"";
    metrics_->series(metrics_->ctx, KVS_METRIC_COUNTER, "kvstore_grpc_requests_total",
                     "Completed gRPC calls.", labels.c_str(), &handle);
    series.requests[index] = handle;
  }
  metrics_->add(metrics_->ctx, handle, 1);
}

void RequestMetrics::observe(const Method& method, uint64_t elapsed_ns) {
  const auto found = series_.find(&method);
  if (found == series_.end() || method.streams_requests || method.streams_responses) return;
  Series& series = found->second;
  uint64_t handle = series.seconds;
  if (handle == 0) {
    metrics_->series(metrics_->ctx, KVS_METRIC_HISTOGRAM, "kvstore_grpc_request_seconds",
                     "Time from receiving a request to queuing its response.",
                     series.labels.c_str(), &handle);
    series.seconds = handle;
  }
  metrics_->observe(metrics_->ctx, handle, static_cast<double>(elapsed_ns) * 1e-9);
}

}  // namespace kvstore::grpc
