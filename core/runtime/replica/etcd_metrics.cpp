#include "runtime/replica/etcd_metrics.hpp"

#include <chrono>
#include <utility>

#include <fmt/format.h>

namespace kvstore::node::runtime {
namespace {

// Gives a 99th percentile over five minutes enough samples to ignore a single slow one.
constexpr uint64_t kPingIntervalMs = 2'000;
constexpr uint64_t kPingTimeoutMs = 10'000;

using Value = std::optional<uint64_t>;  // nothing: it is not known

struct EtcdRow {
  const char* name;
  uint32_t kind;
  const char* help;
  Value (*get)(const Node&);
};

bool stays_learner(const Node& node) {
  const raft::Member* self = node.raft().configuration().find(node.identity().id);
  return self != nullptr && !self->voter && !self->auto_promote;
}

// Returns the id in etcd's member list.
uint64_t listed_id(const MemberInfo& member) {
  return (member.admission_id ? member.admission_id : member.id).value;
}

// The kinds are etcd's, also where the name suggests another.
constexpr EtcdRow kEtcdRows[] = {
    {"etcd_mvcc_db_total_size_in_bytes", KVS_METRIC_GAUGE, "Size that counts against the quota.",
     [](const Node& n) -> Value { return n.quota_usage().bytes; }},
    {"etcd_mvcc_db_total_size_in_use_in_bytes", KVS_METRIC_GAUGE,
     "The same size, because no defragmentation is needed.",
     [](const Node& n) -> Value { return n.quota_usage().bytes; }},
    {"etcd_server_quota_backend_bytes", KVS_METRIC_GAUGE,
     "The quota, or else the size at which the disk is nearly full.",
     [](const Node& n) -> Value {
       return n.quota_usage().bytes_max != 0 ? n.quota_usage().bytes_max : Value();
     }},
    {"etcd_mvcc_put_total", KVS_METRIC_COUNTER, "Puts applied.",
     [](const Node& n) -> Value { return n.applied().activity.puts; }},
    {"etcd_mvcc_delete_total", KVS_METRIC_COUNTER, "Deletes applied.",
     [](const Node& n) -> Value { return n.applied().activity.deletes; }},
    {"etcd_mvcc_txn_total", KVS_METRIC_COUNTER, "Transactions applied that had several operations.",
     [](const Node& n) -> Value { return n.applied().activity.txns; }},
    {"etcd_debugging_mvcc_total_put_size_in_bytes", KVS_METRIC_GAUGE,
     "Bytes of the keys and values that were put.",
     [](const Node& n) -> Value { return n.applied().activity.put_bytes; }},
    {"etcd_debugging_mvcc_keys_total", KVS_METRIC_GAUGE, "Keys in the store.",
     [](const Node& n) -> Value {
       return n.applied().quota_version != 0 ? n.applied().stored_keys : Value();
     }},
    {"etcd_debugging_mvcc_db_compaction_keys_total", KVS_METRIC_COUNTER,
     "Changes that compactions have removed.",
     [](const Node& n) -> Value { return n.applied().activity.compacted_changes; }},
    {"etcd_debugging_lease_granted_total", KVS_METRIC_COUNTER, "Leases granted.",
     [](const Node& n) -> Value { return n.applied().activity.leases_granted; }},
    {"etcd_debugging_lease_revoked_total", KVS_METRIC_COUNTER, "Leases revoked or expired.",
     [](const Node& n) -> Value { return n.applied().activity.leases_ended; }},
    {"etcd_debugging_auth_revision", KVS_METRIC_GAUGE, "Revision of the access rules.",
     [](const Node& n) -> Value {
       return 1 + (n.applied().rules != nullptr ? n.applied().rules->revision() : 0);
     }},
    {"etcd_disk_wal_write_bytes_total", KVS_METRIC_GAUGE, "Bytes of entries written to the log.",
     [](const Node& n) -> Value { return n.counters().appended_bytes; }},
    {"etcd_server_read_indexes_failed_total", KVS_METRIC_COUNTER,
     "Failed requests for a read index.",
     [](const Node& n) -> Value { return n.counters().failed_read_indexes; }},
    {"etcd_server_snapshot_apply_in_progress_total", KVS_METRIC_GAUGE,
     "1 while a snapshot is being installed.",
     [](const Node& n) -> Value { return n.is_installing_snapshot(); }},
    {"etcd_server_is_learner", KVS_METRIC_GAUGE, "1 if this member is a learner.",
     [](const Node& n) -> Value { return stays_learner(n); }},
    {"etcd_disk_defrag_inflight", KVS_METRIC_GAUGE, "0, because no defragmentation is needed.",
     [](const Node&) -> Value { return 0; }},
};

}  // namespace

EtcdMetrics::EtcdMetrics(const kvs_metrics* table)
    : table_(table),
      failed_proposals_(table, KVS_METRIC_COUNTER, "etcd_server_proposals_failed_total",
                        "Writes that timed out or found no leader.", ""),
      last_compaction_(table, KVS_METRIC_GAUGE, "etcd_debugging_mvcc_db_compaction_last",
                       "Unix time of the last compaction since the start.", "") {
  for (const EtcdRow& row : kEtcdRows) {
    rows_.push_back({{table, row.kind, row.name, row.help, ""}});
    if (row.kind == KVS_METRIC_GAUGE) rows_.back().metric.hide();
  }
}

void EtcdMetrics::update(Node& node, Engine& engine, uint64_t now_ms) {
  for (size_t i = 0; i < rows_.size(); ++i) {
    const Value value = kEtcdRows[i].get(node);
    if (!value) continue;
    const uint64_t previous = std::exchange(rows_[i].value, *value);
    if (kEtcdRows[i].kind == KVS_METRIC_COUNTER) {
      rows_[i].metric.add(*value - previous);
    } else {
      rows_[i].metric.set(*value);
    }
  }
  failed_proposals_.add(engine.failed_proposals().exchange(0));
  const uint64_t compacted = node.applied().compacted_revision;
  if (std::exchange(compacted_revision_, compacted).value_or(compacted) != compacted)
    last_compaction_.set(engine.parts().clock->wall_ms() / 1000);
  show_members(node);
  if (now_ms >= next_ping_ms_) measure_round_trips(node, now_ms);
}

void EtcdMetrics::show_only(const char* name, const char* help, const std::set<std::string>& labels,
                            Labelled* shown) const {
  std::erase_if(*shown, [&](const auto& entry) {
    if (!labels.contains(entry.first)) entry.second.hide();
    return !labels.contains(entry.first);
  });
  for (const std::string& one : labels)
    shown->try_emplace(one, table_, KVS_METRIC_GAUGE, name, help, one).first->second.set(1);
}

void EtcdMetrics::show_members(const Node& node) {
  const MemberInfo* self = node.membership().find(node.identity().id);
  if (self == nullptr) return;
  std::set<std::string> peers;
  for (const MemberInfo& member : node.membership().members()) {
    if (!member.host_only)
      peers.insert(
          fmt::format(R"(Local="{:x}",Remote="{:x}")", listed_id(*self), listed_id(member)));
  }
  show_only("etcd_network_known_peers", "1 for each member.", peers, &known_peers_);
  show_only("etcd_server_id", "The label has the id of this member.",
            {fmt::format(R"(server_id="{:x}")", listed_id(*self))}, &own_id_);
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
