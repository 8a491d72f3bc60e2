#include "runtime/replica/etcd_metrics.hpp"

#include <chrono>

#include <fmt/format.h>

namespace kvstore::node::runtime {
namespace {

// Gives a 99th percentile over five minutes enough samples to ignore a single slow one.
constexpr uint64_t kPingIntervalMs = 2'000;
constexpr uint64_t kPingTimeoutMs = 10'000;

}  // namespace

EtcdMetrics::EtcdMetrics(const kvs_metrics* table)
    : table_(table),
      size_(table, KVS_METRIC_GAUGE, "etcd_mvcc_db_total_size_in_bytes",
            "Size that counts against the quota.", ""),
      size_in_use_(table, KVS_METRIC_GAUGE, "etcd_mvcc_db_total_size_in_use_in_bytes",
                   "The same size, because no defragmentation is needed.", ""),
      quota_(table, KVS_METRIC_GAUGE, "etcd_server_quota_backend_bytes",
             "The quota, or else the size at which the disk is nearly full.", ""),
      failed_proposals_(table, KVS_METRIC_COUNTER, "etcd_server_proposals_failed_total",
                        "Writes that timed out or found no leader.", "") {
  quota_.hide();
}

void EtcdMetrics::update(Node& node, Engine& engine, uint64_t now_ms) {
  const QuotaUsage usage = node.quota_usage();
  size_.set(usage.bytes);
  size_in_use_.set(usage.bytes);
  if (usage.bytes_max != 0) quota_.set(usage.bytes_max);
  failed_proposals_.add(engine.failed_proposals().exchange(0));
  if (now_ms >= next_ping_ms_) measure_round_trips(node, now_ms);
}

void EtcdMetrics::measure_round_trips(Node& node, uint64_t now_ms) {
  using std::chrono::steady_clock;  // the node's clock has only milliseconds
  next_ping_ms_ = now_ms + kPingIntervalMs;
  std::erase_if(round_trips_, [&](const auto& entry) {
    const bool has_left = node.membership().find(entry.first) == nullptr;
    if (has_left) entry.second.hide();
    return has_left;
  });
  for (const MemberInfo& member : node.membership().members()) {
    if (member.id == node.identity().id) continue;
    const auto [entry, is_new] = round_trips_.try_emplace(
        member.id, table_, KVS_METRIC_HISTOGRAM, "etcd_network_peer_round_trip_time_seconds",
        "Time until the peer responds to a request.",
        fmt::format(R"(To="{:016x}")", member.id.value));
    if (is_new) entry->second.set(0);  // it is hidden if a removal was rolled back
    node.ping(member.id, now_ms + kPingTimeoutMs,
              [seconds = entry->second, sent = steady_clock::now()] {
                seconds.observe(std::chrono::duration<double>(steady_clock::now() - sent).count());
              });
  }
}

}  // namespace kvstore::node::runtime
