#include "runtime/replica/node_metrics.hpp"

#include <algorithm>
#include <string_view>

#include "kv/mirror/state.hpp"

namespace kvstore::node::runtime {
namespace {

struct Sources {
  const Node& node;
  const raft::RaftNode& raft;
  Engine& engine;
  const NodeMetrics::Disk& disk;
  uint64_t now_ms;
};

struct MetricRow {
  const char* name;
  const char* help;
  const char* labels;
  uint64_t (*get)(const Sources&);

  bool is_counter() const { return std::string_view(name).ends_with("_total"); }
  bool is_duration() const { return std::string_view(name).ends_with("_seconds"); }
};

constexpr uint64_t kUnpolledMs = 5'000;
constexpr const char* kRefusals = "kvstore_lease_refusals_total";
constexpr const char* kRefusalsHelp =
    "Rejected lease requests and rejected puts with a lease or TTL.";

// To add a metric, add a row here and in host/METRICS.md. A name that ends in _total is a counter,
// whose value must never decrease. Any other name is a gauge. For _seconds, return milliseconds.
constexpr MetricRow kMetricRows[] = {
    {"kvstore_raft_term", "Current term.", "",
     [](const Sources& s) -> uint64_t { return s.raft.term().value; }},
    {"kvstore_raft_is_leader", "1 if this node is the leader.", "",
     [](const Sources& s) -> uint64_t { return s.raft.role() == raft::Role::kLeader; }},
    {"kvstore_raft_has_leader", "1 if a leader is known.", "",
     [](const Sources& s) -> uint64_t {
       // A host-only node has no log.  The leader's polls keep its state fresh.
       if (!s.node.membership().is_host_only(s.node.identity().id))
         return s.raft.leader() != raft::kNoNode;
       return s.node.state_age_ms() < kUnpolledMs;
     }},
    {"kvstore_raft_commit_index", "Newest committed log index.", "",
     [](const Sources& s) -> uint64_t { return s.raft.commit_index().value; }},
    {"kvstore_raft_applied_index", "Newest applied log index.", "",
     [](const Sources& s) -> uint64_t { return s.raft.applied_index().value; }},
    {"kvstore_raft_first_index", "Oldest index kept in the log.", "",
     [](const Sources& s) -> uint64_t { return s.raft.log().first_index().value; }},
    {"kvstore_raft_last_index", "Newest index in the log.", "",
     [](const Sources& s) -> uint64_t { return s.raft.log().last().index.value; }},
    {"kvstore_raft_durable_index", "Newest log index that is durable on this node.", "",
     [](const Sources& s) -> uint64_t { return s.raft.durable_index().value; }},
    {"kvstore_state_durable_index", "Newest log index that is durable in the state store.", "",
     [](const Sources& s) -> uint64_t { return s.node.state_durable().index.value; }},
    {"kvstore_cluster_members", "Number of cluster members, including learners.", "",
     [](const Sources& s) -> uint64_t { return s.node.membership().members().size(); }},
    {"kvstore_cluster_reverted_members",
     "Members known to have lost acknowledged entries because they were restored from an old copy "
     "of a disk.",
     "", [](const Sources& s) -> uint64_t { return s.raft.reverted_members().size(); }},
    {"kvstore_cluster_silent_members", "Leader: members that do not respond.", "",
     [](const Sources& s) -> uint64_t {
       return static_cast<uint64_t>(
           std::ranges::count(s.raft.peers(), false, &raft::PeerStatus::recently_active));
     }},
    {"kvstore_cluster_feature_level",
     "Feature level of the cluster; it rises when every member supports a higher one.", "",
     [](const Sources& s) -> uint64_t { return s.node.applied().feature_level; }},
    {"kvstore_state_revision", "Revision of the store.", "",
     [](const Sources& s) -> uint64_t { return s.node.applied().revision; }},
    {"kvstore_state_age_seconds", "Time since this node's state was last known to be up to date.",
     "", [](const Sources& s) -> uint64_t { return s.node.state_age_ms(); }},
    {"kvstore_state_compacted_revision", "Oldest revision that can still be read.", "",
     [](const Sources& s) -> uint64_t { return s.node.applied().compacted_revision; }},
    {"kvstore_state_history_bytes",
     "Approximate size of old versions and change records in the state.", "",
     [](const Sources& s) -> uint64_t { return s.node.applied().history_bytes; }},
    {"kvstore_standby", "1 if the store is not a primary, and so refuses writes.", "",
     [](const Sources& s) -> uint64_t { return !s.node.applied().mirror->is_primary(); }},
    {"kvstore_standby_lag_seconds",
     "The standby has all writes that its source acknowledged this long ago; 0 on a primary.", "",
     [](const Sources& s) -> uint64_t {
       return s.node.applied().mirror->cluster_lag_ms(s.engine.parts().clock->wall_ms());
     }},
    {"kvstore_raft_log_cache_bytes", "Size of the log entries cached in memory.", "",
     [](const Sources& s) -> uint64_t { return s.raft.log().cached_bytes(); }},
    {"kvstore_engine_proposals", "Writes in progress.", "",
     [](const Sources& s) -> uint64_t { return s.engine.proposals().items(); }},
    {"kvstore_engine_proposal_bytes", "Size of the writes in progress.", "",
     [](const Sources& s) -> uint64_t { return s.engine.proposals().bytes(); }},
    {"kvstore_engine_reads_waiting", "Reads and administrative requests waiting for a response.",
     "", [](const Sources& s) -> uint64_t { return s.engine.reads().items(); }},
    {"kvstore_engine_readers_open", "Open readers.", "",
     [](const Sources& s) -> uint64_t { return s.engine.readers().items(); }},
    {"kvstore_engine_uploads_open", "Uploads of large values in progress.", "",
     [](const Sources& s) -> uint64_t { return s.engine.uploads().items(); }},
    {"kvstore_engine_watches_open", "Open watches.", "",
     [](const Sources& s) -> uint64_t { return s.engine.parts().watches->watches(); }},
    {"kvstore_engine_watches_limit", "Limit on open watches; further requests get 429.", "",
     [](const Sources& s) -> uint64_t { return s.engine.limits().watches_max; }},
    {"kvstore_engine_proposals_limit", "Limit on writes in progress; further requests get 429.", "",
     [](const Sources& s) -> uint64_t { return s.engine.limits().proposals_max; }},
    {"kvstore_engine_proposal_bytes_limit",
     "Limit on the size of writes in progress; further requests get 429.", "",
     [](const Sources& s) -> uint64_t { return s.engine.limits().proposal_bytes_max; }},
    {"kvstore_engine_reads_waiting_limit",
     "Limit on waiting reads and administrative requests; further requests get 429.", "",
     [](const Sources& s) -> uint64_t { return s.engine.limits().reads_max; }},
    {"kvstore_engine_readers_limit", "Limit on open readers; further requests get 429.", "",
     [](const Sources& s) -> uint64_t { return s.engine.limits().readers_max; }},
    {"kvstore_engine_uploads_limit", "Limit on uploads in progress; further requests get 429.", "",
     [](const Sources& s) -> uint64_t { return s.engine.limits().uploads_max; }},
    {"kvstore_engine_forwarded_requests",
     "Requests in progress that other nodes forwarded to this node.", "",
     [](const Sources& s) -> uint64_t { return s.node.forwarded_requests(); }},
    {"kvstore_engine_forwarded_requests_limit", "Limit on forwarded requests in progress.", "",
     [](const Sources& s) -> uint64_t { return s.node.options().forwarded_requests_max; }},
    {"kvstore_disk_space_low",
     "1 if this node's disk is nearly full; on the leader, if any member's disk is.", "",
     [](const Sources& s) -> uint64_t { return s.raft.any_space_low(); }},
    {"kvstore_raft_lease_held",
     "1 if this node holds the leader lease and can serve lease reads locally.", "",
     [](const Sources& s) -> uint64_t { return s.node.lease_until_ms() > s.now_ms; }},
    {"kvstore_leases", "Active leases, excluding per-key TTLs.", "",
     [](const Sources& s) -> uint64_t {
       return s.node.lease_clock().size() - s.node.lease_clock().own_count();
     }},
    {"kvstore_ttl_keys", "Keys with their own TTL.", "",
     [](const Sources& s) -> uint64_t { return s.node.lease_clock().own_count(); }},
    {"kvstore_leases_limit", "Limit on leases plus keys with a TTL; further requests get 429.", "",
     [](const Sources&) -> uint64_t { return kv::kLeasesMax; }},
    {"kvstore_disk_free_bytes", "Free space on the disk of the data directory.", "",
     [](const Sources& s) -> uint64_t { return s.disk.free_bytes; }},
    {"kvstore_storage_bytes", "Size of the log and state files.", "part=\"log\"",
     [](const Sources& s) -> uint64_t { return s.disk.log_bytes; }},
    {"kvstore_storage_bytes", "Size of the log and state files.", "part=\"state\"",
     [](const Sources& s) -> uint64_t { return s.disk.state_bytes; }},
    {"kvstore_engine_proposals_total", "Writes submitted to this node.", "",
     [](const Sources& s) -> uint64_t { return s.node.counters().proposals; }},
    {"kvstore_engine_reads_total", "Reads that needed confirmation.", "",
     [](const Sources& s) -> uint64_t { return s.node.counters().reads; }},
    {"kvstore_engine_lease_reads_total", "Reads served under the leader lease.", "",
     [](const Sources& s) -> uint64_t { return s.node.counters().lease_reads; }},
    {"kvstore_engine_too_stale_reads_total", "Stale reads rejected because the state was too old.",
     "", [](const Sources& s) -> uint64_t { return s.node.counters().too_stale_reads; }},
    {"kvstore_engine_forwarded_total", "Requests forwarded to the leader.", "",
     [](const Sources& s) -> uint64_t { return s.node.counters().forwarded; }},
    {"kvstore_raft_leader_changes_total", "Leader changes seen by this node.", "",
     [](const Sources& s) -> uint64_t { return s.node.counters().leader_changes; }},
    {"kvstore_snapshots_sent_total", "Snapshots sent to other nodes.", "",
     [](const Sources& s) -> uint64_t { return s.node.counters().snapshots_sent; }},
    {"kvstore_snapshots_installed_total", "Snapshots installed on this node.", "",
     [](const Sources& s) -> uint64_t { return s.node.counters().snapshots_installed; }},
    {"kvstore_messages_dropped_total",
     "Messages dropped because they were malformed or came from another cluster.", "",
     [](const Sources& s) -> uint64_t { return s.node.counters().messages_dropped; }},
    {"kvstore_state_divergences_total", "Hash comparisons in which member states differed.", "",
     [](const Sources& s) -> uint64_t { return s.node.counters().state_divergences; }},
    {"kvstore_verified_timestamp_seconds",
     "Time of the last complete verification since the start; 0: none.", "",
     [](const Sources& s) -> uint64_t { return s.node.integrity().verified_time_ms; }},
    {"kvstore_damaged",
     "1 while this replica is damaged, differs from the others, or has lost its files.", "",
     [](const Sources& s) -> uint64_t { return s.node.integrity().worst().empty() ? 0 : 1; }},
    {"kvstore_leases_granted_total", "Leader: leases granted.", "",
     [](const Sources& s) -> uint64_t { return s.node.counters().leases_granted; }},
    {"kvstore_leases_ended_total", "Leader: leases and TTLs that expired.", "",
     [](const Sources& s) -> uint64_t { return s.node.lease_clock().ended(); }},
    {"kvstore_leases_revoked_total", "Leader: leases revoked.", "",
     [](const Sources& s) -> uint64_t { return s.node.counters().leases_revoked; }},
    {"kvstore_lease_keepalives_total", "Leader: lease keep-alives.", "",
     [](const Sources& s) -> uint64_t { return s.node.counters().lease_keepalives; }},
    {kRefusals, kRefusalsHelp, R"(reason="not_found")",
     [](const Sources& s) -> uint64_t {
       return s.node.counters().lease_refusals.not_found + s.engine.puts_without_lease();
     }},
    {kRefusals, kRefusalsHelp, R"(reason="exists")",
     [](const Sources& s) -> uint64_t { return s.node.counters().lease_refusals.exists; }},
    {kRefusals, kRefusalsHelp, R"(reason="too_many")",
     [](const Sources& s) -> uint64_t {
       return s.node.counters().lease_refusals.too_many + s.engine.puts_above_leases();
     }},
    {kRefusals, kRefusalsHelp, R"(reason="invalid")",
     [](const Sources& s) -> uint64_t { return s.node.counters().lease_refusals.invalid; }},
};

}  // namespace

NodeMetrics::NodeMetrics(const kvs_metrics* metrics, PeerMetrics* peers,
                         const KeyspaceMonitor* keyspaces, bool has_etcd_metrics)
    : table_(metrics), peers_(peers), keyspaces_(keyspaces) {
  if (has_etcd_metrics) etcd_.emplace(metrics);
  for (const MetricRow& row : kMetricRows) {
    const uint32_t kind = row.is_counter() ? KVS_METRIC_COUNTER : KVS_METRIC_GAUGE;
    series_.push_back({plugin::Metric(metrics, kind, row.name, row.help, row.labels)});
  }
}

void NodeMetrics::update(Node& node, Engine& engine, uint64_t now_ms) {
  if (now_ms - last_ms_ < kIntervalMs) return;
  last_ms_ = now_ms;
  const Sources sources{node, node.raft(), engine, disk_, now_ms};
  for (size_t i = 0; i < series_.size(); ++i) {
    Series& series = series_[i];
    const uint64_t value = kMetricRows[i].get(sources);
    if (kMetricRows[i].is_counter()) {
      series.metric.add(value - series.value);
    } else if (kMetricRows[i].is_duration()) {
      series.metric.set_seconds(std::chrono::milliseconds(value));
    } else {
      series.metric.set(value);
    }
    series.value = value;
  }
  update_peers(node);
  update_keyspaces(node);
  if (etcd_) etcd_->update(node, engine, now_ms);
}

void NodeMetrics::update_peers(Node& node) {
  if (peers_ == nullptr) return;
  const raft::RaftNode& raft = node.raft();
  std::map<raft::NodeId, PeerMetrics::Peer> peers;
  for (const MemberInfo& member : node.membership().members()) {
    if (member.id == node.identity().id) continue;
    peers[member.id].name = member.name;
    const PeerInfo* peer = member.host_only ? node.parts().peers.find(member.id) : nullptr;
    peers[member.id].active = peer != nullptr && raft.role() == raft::Role::kLeader &&
                              last_ms_ < peer->heard_ms + kUnpolledMs;
  }
  const uint64_t last = raft.log().last().index.value;
  for (const raft::PeerStatus& status : raft.peers()) {
    if (!peers.contains(status.id)) continue;
    PeerMetrics::Peer& peer = peers[status.id];
    peer.match_index = status.match.value;
    peer.lag_entries = last - std::min(last, status.match.value);
    peer.active = status.recently_active && !status.reverted;
  }
  peers_->update(peers);
}

// The host never frees a series, so other keyspaces get one only when they fail.
void NodeMetrics::update_keyspaces(const Node& node) {
  if (keyspaces_ == nullptr) return;
  std::map<std::string, bool> shown;
  for (const std::string& name : keyspaces_->unavailable()) shown[name] = true;
  if (!node.membership().is_host_only(node.identity().id))
    shown.emplace(kDefaultKeyspace, !node.raft().leader());
  show(shown, "kvstore_cluster_keyspace_unavailable", "1 if the keyspace has no leader.",
       &unavailable_);
  shown = {{std::string(kDefaultKeyspace), false}};
  for (const std::string& name : keyspaces_->without_backup()) shown[name] = true;
  show(shown, "kvstore_cluster_keyspace_without_backup",
       "Leader: 1 if no agent backs up the keyspace, while others have one.", &without_backup_);
}

void NodeMetrics::show(const std::map<std::string, bool>& values, const char* name,
                       const char* help, std::map<std::string, plugin::Metric>* series) const {
  std::erase_if(*series, [&](const auto& one) {
    if (values.contains(one.first)) return false;
    one.second.hide();
    return true;
  });
  for (const auto& [keyspace, value] : values) {
    series->try_emplace(keyspace, table_, KVS_METRIC_GAUGE, name, help, "name=\"" + keyspace + '"')
        .first->second.set(value);
  }
}

}  // namespace kvstore::node::runtime
