#include "host/etcd_metrics.hpp"

#include <algorithm>
#include <map>
#include <string>
#include <string_view>

#include <prometheus/metric_family.h>

namespace kvstore::host {
namespace {

using prometheus::ClientMetric;
using prometheus::MetricFamily;

// A metric of etcd is the sum of the series of `source`.
struct Alias {
  const char* name;
  const char* source;
  const char* peer_label = nullptr;  // there is a sum for each peer, with this label
  const char* store = nullptr;       // only the writes and syncs of this plugin interface count
  const char* method = nullptr;      // only the calls of this gRPC method count
};

constexpr Alias kAliases[] = {
    {"etcd_server_has_leader", "kvstore_raft_has_leader"},
    {"etcd_server_is_leader", "kvstore_raft_is_leader"},
    {"etcd_server_leader_changes_seen_total", "kvstore_raft_leader_changes_total"},
    {"etcd_server_proposals_committed_total", "kvstore_raft_commit_index"},
    {"etcd_server_proposals_applied_total", "kvstore_raft_applied_index"},
    {"etcd_server_proposals_pending", "kvstore_engine_proposals"},
    {"etcd_debugging_mvcc_current_revision", "kvstore_state_revision"},
    {"etcd_debugging_mvcc_compact_revision", "kvstore_state_compacted_revision"},
    {"etcd_debugging_mvcc_watcher_total", "kvstore_engine_watches_open"},
    {"etcd_debugging_lease_renewed_total", "kvstore_lease_keepalives_total"},
    {"etcd_debugging_server_lease_expired_total", "kvstore_leases_ended_total"},
    {"etcd_mvcc_db_open_read_transactions", "kvstore_engine_readers_open"},
    {"etcd_mvcc_hash_duration_seconds", "grpc_server_handling_seconds", nullptr, nullptr, "Hash"},
    {"etcd_mvcc_hash_rev_duration_seconds", "grpc_server_handling_seconds", nullptr, nullptr,
     "HashKV"},
    {"etcd_network_active_peers", "kvstore_peer_connected", "Remote"},
    {"etcd_network_peer_sent_bytes_total", "kvstore_peer_sent_bytes_total", "To"},
    {"etcd_network_peer_sent_failures_total", "kvstore_peer_refused_messages_total", "To"},
    {"etcd_network_peer_received_bytes_total", "kvstore_peer_received_bytes_total", "From"},
    {"etcd_disk_wal_fsync_duration_seconds", "kvstore_plugin_call_seconds", nullptr, "log"},
    {"etcd_disk_backend_commit_duration_seconds", "kvstore_plugin_call_seconds", nullptr, "state"},
};

std::string_view label_of(const ClientMetric& series, std::string_view name) {
  const auto found = std::ranges::find(series.label, name, &ClientMetric::Label::name);
  return found != series.label.end() ? found->value : std::string_view();
}

bool is_selected(const Alias& alias, const ClientMetric& series) {
  if (alias.method != nullptr) return label_of(series, "grpc_method") == alias.method;
  if (alias.store == nullptr) return true;
  const std::string_view call = label_of(series, "call");
  return label_of(series, "interface") == alias.store && (call == "write" || call == "sync");
}

void accumulate(const ClientMetric& series, ClientMetric* sum) {
  sum->counter.value += series.counter.value;
  sum->gauge.value += series.gauge.value;
  sum->histogram.sample_count += series.histogram.sample_count;
  sum->histogram.sample_sum += series.histogram.sample_sum;
  const std::vector<ClientMetric::Bucket>& buckets = series.histogram.bucket;
  sum->histogram.bucket.resize(buckets.size());
  for (size_t i = 0; i < buckets.size(); ++i) {
    sum->histogram.bucket[i].upper_bound = buckets[i].upper_bound;
    sum->histogram.bucket[i].cumulative_count += buckets[i].cumulative_count;
  }
}

MetricFamily derive(const Alias& alias, const MetricFamily& source) {
  std::map<std::string_view, ClientMetric> by_peer;
  for (const ClientMetric& series : source.metric) {
    if (is_selected(alias, series)) accumulate(series, &by_peer[label_of(series, "peer")]);
  }
  MetricFamily derived{alias.name, "Derived from " + source.name + ".", source.type, {}};
  for (auto& [peer, sum] : by_peer) {
    if (alias.peer_label != nullptr) sum.label.push_back({alias.peer_label, std::string(peer)});
    derived.metric.push_back(std::move(sum));
  }
  return derived;
}

}  // namespace

void add_etcd_metrics(std::vector<MetricFamily>* scrape) {
  const auto find = [scrape](const char* name) {
    return std::ranges::find(*scrape, name, &MetricFamily::name);
  };
  for (const Alias& alias : kAliases) {
    const auto source = find(alias.source);
    // A plugin may export the name itself.
    if (source != scrape->end() && find(alias.name) == scrape->end())
      scrape->push_back(derive(alias, *source));
  }
}

}  // namespace kvstore::host
