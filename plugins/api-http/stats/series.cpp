#include "stats/series.hpp"

#include <algorithm>
#include <cmath>
#include <initializer_list>

#include "request_metrics.hpp"

namespace kvstore::http {
namespace {

using StatsValue = std::optional<double>;
using BucketsOf = Buckets (*)(const Scrape& scrape);

bool is_one_of(std::string_view text, std::initializer_list<std::string_view> list) {
  return std::find(list.begin(), list.end(), text) != list.end();
}

// Each API plugin times its own requests. The host gives all these histograms the same bounds.
Buckets request_buckets(const Scrape& scrape, Scrape::Filter http, Scrape::Filter grpc) {
  Buckets buckets;
  scrape.add_buckets("kvstore_http_request_seconds", http, &buckets);
  scrape.add_buckets("kvstore_grpc_request_seconds", grpc, &buckets);
  return buckets;
}

Buckets write_buckets(const Scrape& scrape) {
  return request_buckets(
      scrape, [](MetricLabels labels) { return labels["kind"] == "write"; },
      [](MetricLabels labels) {
        return is_one_of(labels["method"],
                         {"etcdserverpb.KV/Put", "etcdserverpb.KV/DeleteRange",
                          "etcdserverpb.KV/Txn", "kvstore.v1.KvStore/Put",
                          "kvstore.v1.KvStore/Delete", "kvstore.v1.KvStore/DeleteRange",
                          "kvstore.v1.KvStore/Txn", "kvstore.v1.KvStore/Batch"});
      });
}

Buckets read_buckets(const Scrape& scrape) {
  return request_buckets(
      scrape, [](MetricLabels labels) { return labels["kind"] == "read"; },
      [](MetricLabels labels) {
        return is_one_of(labels["method"], {"etcdserverpb.KV/Range", "kvstore.v1.KvStore/Get",
                                            "kvstore.v1.KvStore/List"});
      });
}

Buckets log_write_buckets(const Scrape& scrape) {
  Buckets buckets;
  const auto is_log_write = [](MetricLabels labels) {
    return labels["interface"] == "log" && labels["call"] == "write";
  };
  scrape.add_buckets("kvstore_plugin_call_seconds", is_log_write, &buckets);
  return buckets;
}

// Counts the requests that failed because of the server or its load. A failed health check is a
// report, not a failed request.
double server_errors(const Scrape& scrape) {
  const auto http = [](MetricLabels labels) {
    return (labels["code"].starts_with('5') || labels["code"] == "429") &&
           !is_one_of(labels["route"], {"health", "readyz", kBackgroundRoute});
  };
  const auto grpc = [](MetricLabels labels) {
    return is_one_of(labels["code"], {"UNKNOWN", "DEADLINE_EXCEEDED", "RESOURCE_EXHAUSTED",
                                      "INTERNAL", "UNAVAILABLE", "DATA_LOSS"});
  };
  return scrape.sum("kvstore_http_requests_total", http).value_or(0) +
         scrape.sum("kvstore_grpc_requests_total", grpc).value_or(0);
}

// The increase is not known if the counter was reset.
StatsValue per_second(StatsValue before, StatsValue after, double seconds) {
  if (!before || !after || *after < *before) return std::nullopt;
  return (*after - *before) / seconds;
}

double value_count(const Buckets& buckets) {
  return buckets.empty() ? 0 : buckets.rbegin()->second;
}

template <BucketsOf kBuckets>
StatsValue request_rate(const ScrapeInterval& interval) {
  return per_second(value_count(kBuckets(interval.before)), value_count(kBuckets(interval.after)),
                    interval.seconds);
}

// Interpolates within a bucket like Prometheus's histogram_quantile(), so that both agree.
StatsValue quantile_ms(const Buckets& before, Buckets added, double fraction) {
  for (const auto& [bound, count] : before) {
    if ((added[bound] -= count) < 0) return std::nullopt;  // the histogram was reset
  }
  const double rank = fraction * value_count(added);
  if (rank == 0) return std::nullopt;
  double lower = 0, below = 0;
  for (const auto& [bound, count] : added) {
    if (std::isinf(bound)) break;
    if (count >= rank) return 1000 * (lower + (bound - lower) * (rank - below) / (count - below));
    lower = bound;
    below = count;
  }
  return 1000 * lower;
}

template <BucketsOf kBuckets, int kPercent>
StatsValue percentile(const ScrapeInterval& interval) {
  return quantile_ms(kBuckets(interval.before), kBuckets(interval.after), kPercent / 100.0);
}

StatsValue error_rate(const ScrapeInterval& interval) {
  return per_second(server_errors(interval.before), server_errors(interval.after),
                    interval.seconds);
}

// Only the leader knows the lag. Other nodes export 0.
StatsValue largest_lag(const ScrapeInterval& interval) {
  if (interval.after.sum("kvstore_raft_is_leader").value_or(0) == 0) return std::nullopt;
  return interval.after.max("kvstore_peer_lag_entries").value_or(0);
}

StatsValue log_size(const ScrapeInterval& interval) {
  return interval.after.sum("kvstore_storage_bytes",
                            [](MetricLabels labels) { return labels["part"] == "log"; });
}

StatsValue state_size(const ScrapeInterval& interval) {
  return interval.after.sum("kvstore_storage_bytes",
                            [](MetricLabels labels) { return labels["part"] == "state"; });
}

constexpr const char* kCpuMetric = "process_cpu_seconds_total";

StatsValue cpu_cores(const ScrapeInterval& interval) {
  return per_second(interval.before.sum(kCpuMetric), interval.after.sum(kCpuMetric),
                    interval.seconds);
}

constexpr const char* kRequestMetrics =
    "kvstore_http_request_seconds, kvstore_grpc_request_seconds";

constexpr StatsSeries kStatsSeries[] = {
    {"writes_per_s", kRequestMetrics, request_rate<write_buckets>},
    {"reads_per_s", kRequestMetrics, request_rate<read_buckets>},
    {"errors_per_s", "kvstore_http_requests_total, kvstore_grpc_requests_total", error_rate},
    {"put_p50_ms", kRequestMetrics, percentile<write_buckets, 50>},
    {"put_p99_ms", kRequestMetrics, percentile<write_buckets, 99>},
    {"get_p50_ms", kRequestMetrics, percentile<read_buckets, 50>},
    {"get_p99_ms", kRequestMetrics, percentile<read_buckets, 99>},
    {"log_write_p99_ms", "kvstore_plugin_call_seconds", percentile<log_write_buckets, 99>},
    {"waiting_writes", "kvstore_engine_proposals", nullptr, "kvstore_engine_proposals_limit"},
    {"watches", "kvstore_engine_watches_open", nullptr, "kvstore_engine_watches_limit"},
    {"lag_max", "kvstore_peer_lag_entries", largest_lag},
    {"term", "kvstore_raft_term"},
    {"disk_free_bytes", "kvstore_disk_free_bytes"},
    {"log_bytes", "kvstore_storage_bytes", log_size},
    {"state_bytes", "kvstore_storage_bytes", state_size},
    {"history_bytes", "kvstore_state_history_bytes"},
    {"memory_bytes", "process_resident_memory_bytes"},
    {"cpu_cores", kCpuMetric, cpu_cores},
};

}  // namespace

std::span<const StatsSeries> stats_series() {
  return kStatsSeries;
}

}  // namespace kvstore::http
