#include "rpc/request_metrics.hpp"

namespace kvstore::grpc {

RequestMetrics::RequestMetrics(const sdk::Host& host, const Router& router,
                               std::string_view instance_name)
    : requests_(host, instance_name, KVS_METRIC_COUNTER, "kvstore_grpc_requests_total",
                "Completed gRPC calls."),
      seconds_(host, instance_name, KVS_METRIC_HISTOGRAM, "kvstore_grpc_request_seconds",
               "Time from receiving a request to queuing its response.") {
  series_[nullptr].labels = R"(,method="none")";
  for (const auto& [path, method] : router.methods())
    series_[&method].labels = "," + sdk::metric_label("method", path.substr(1));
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
  MethodSeries& series = found->second;
  const auto i = static_cast<size_t>(code);
  const auto labels = [&] { return series.labels + "," + sdk::metric_label("code", kLabels[i]); };
  requests_.add(requests_.find(&series.requests[i], labels), 1);
}

void RequestMetrics::observe(const Method& method, uint64_t elapsed_ns) {
  const auto found = series_.find(&method);
  if (found == series_.end() || method.streams_requests || method.streams_responses) return;
  MethodSeries& series = found->second;
  seconds_.observe_ns(seconds_.find(&series.seconds, [&] { return series.labels; }), elapsed_ns);
}

}  // namespace kvstore::grpc
