#include "rpc/etcd_metrics.hpp"

namespace kvstore::grpc {
namespace {

// The codes that etcd's alert rules count as failures.
constexpr std::array kFailureCodes = {
    Code::kUnknown,     Code::kFailedPrecondition, Code::kResourceExhausted, Code::kInternal,
    Code::kUnavailable, Code::kDataLoss,           Code::kDeadlineExceeded};

std::string method_labels(const Method& method) {
  const size_t slash = method.path.rfind('/');
  const char* type = method.streams_responses ? "server_stream" : "unary";
  if (method.streams_requests) type = method.streams_responses ? "bidi_stream" : "client_stream";
  return "," + sdk::metric_label("grpc_service", method.path.substr(1, slash - 1)) + "," +
         sdk::metric_label("grpc_method", method.path.substr(slash + 1)) + "," +
         sdk::metric_label("grpc_type", type);
}

}  // namespace

EtcdHealthMetrics::EtcdHealthMetrics(const sdk::Host& host, std::string_view instance_name)
    : successes({host, instance_name, KVS_METRIC_COUNTER, "etcd_server_health_success",
                 "Requests to /health that passed."}),
      failures({host, instance_name, KVS_METRIC_COUNTER, "etcd_server_health_failures",
                "Requests to /health that failed."}) {}

EtcdMetrics::EtcdMetrics(const sdk::Host& host, const Router& router,
                         std::string_view instance_name, const Options& options)
    : started_(host, instance_name, KVS_METRIC_COUNTER, "grpc_server_started_total",
               "Calls that have started."),
      handled_(host, instance_name, KVS_METRIC_COUNTER, "grpc_server_handled_total",
               "Calls that have ended."),
      seconds_(host, instance_name, KVS_METRIC_HISTOGRAM, "grpc_server_handling_seconds",
               "Duration of unary calls."),
      snapshot_seconds_(host, instance_name, KVS_METRIC_HISTOGRAM,
                        "etcd_disk_backend_snapshot_duration_seconds",
                        "Duration of snapshot downloads."),
      received_({host, instance_name, KVS_METRIC_COUNTER,
                 "etcd_network_client_grpc_received_bytes_total",
                 "Bytes of gRPC messages from clients."}),
      sent_({host, instance_name, KVS_METRIC_COUNTER, "etcd_network_client_grpc_sent_bytes_total",
             "Bytes of gRPC messages to clients."}),
      ranges_({host, instance_name, KVS_METRIC_COUNTER, "etcd_mvcc_range_total",
               "Ranges read through etcd's API."}),
      events_({host, instance_name, KVS_METRIC_COUNTER, "etcd_debugging_mvcc_events_total",
               "Events sent to watches of etcd's API."}),
      watch_streams_({host, instance_name, KVS_METRIC_GAUGE,
                      "etcd_debugging_mvcc_watch_stream_total", "Open calls of Watch."}),
      watch_(router.find("/etcdserverpb.Watch/Watch")),
      snapshot_(router.find("/etcdserverpb.Maintenance/Snapshot")) {
  const auto show_version = [&](const std::string& label, const std::string& version) {
    const net::Family family(host, instance_name, KVS_METRIC_GAUGE, "etcd_" + label,
                             "The label has the emulated version of etcd.");
    family.set(family.create("," + sdk::metric_label(label, version)), 1);
  };
  const std::string storage = options.storage_version();
  show_version("server_version", options.emulated_version);
  show_version("cluster_version", storage.substr(0, storage.rfind('.')));
  snapshot_seconds_.create("");
  for (const auto& [path, method] : router.methods()) {
    MethodSeries& series = series_[&method];
    series.labels = method_labels(method);
    // The host derives etcd_mvcc_hash_* from these.
    if (path.starts_with("/etcdserverpb.Maintenance/Hash")) seconds_.create(series.labels);
    // The dashboard has these, also for an idle cluster.
    if (path.starts_with("/etcdserverpb.") && (method.streams_requests || path.ends_with("/Range")))
      started_series(&series);
  }
}

// Also creates the series of the failures, because rate() misses the first value of a series.
uint64_t EtcdMetrics::started_series(MethodSeries* series) const {
  return started_.find(&series->started, [&] {
    for (const Code code : kFailureCodes) handled_series(series, code);
    return series->labels;
  });
}

uint64_t EtcdMetrics::handled_series(MethodSeries* series, Code code) const {
  return handled_.find(&series->handled.at(static_cast<size_t>(code)), [&] {
    return series->labels + "," + sdk::metric_label("grpc_code", go_name(code));
  });
}

void EtcdMetrics::on_started(const Method& method) {
  if (&method == watch_) watch_streams_.add(1);
  const auto found = series_.find(&method);
  if (found != series_.end()) started_.add(started_series(&found->second), 1);
}

void EtcdMetrics::on_handled(const Method& method, Code code, uint64_t elapsed_ns) {
  if (&method == watch_) watch_streams_.add(-1);
  if (&method == snapshot_ && code == Code::kOk)
    snapshot_seconds_.observe_ns(snapshot_seconds_.create(""), elapsed_ns);
  const auto found = series_.find(&method);
  if (found == series_.end()) return;
  MethodSeries& series = found->second;
  handled_.add(handled_series(&series, code), 1);
  // A contended lock would look like a slow server.
  const bool waits = method.path.starts_with("/v3");
  if (method.streams_requests || method.streams_responses || waits) return;
  seconds_.observe_ns(seconds_.find(&series.seconds, [&] { return series.labels; }), elapsed_ns);
}

}  // namespace kvstore::grpc
