#include "host/daemon/server_options.hpp"

#include <algorithm>
#include <map>

#include <kvstore/sdk/text/secret.hpp>
#include <kvstore/sdk/text/utf8.hpp>

#include "base/commit.hpp"
#include "base/log.hpp"
#include "host/daemon/backup_finder.hpp"
#include "host/secret_file.hpp"
#include "runtime/auth/passwords.hpp"

namespace kvstore::host {
namespace {

using node::runtime::PluginUse;
using node::runtime::ProcessOptions;

uint64_t ticks(uint64_t ms, uint64_t tick_ms) {
  return std::max<uint64_t>(1, ms / tick_ms);
}

void set_raft(const Config& config, ProcessOptions* out) {
  const RaftConfig& c = config.raft;
  // A quarter of a heartbeat is fine enough to randomise elections and cheap when idle.
  out->replica.tick_ms = std::max<uint64_t>(1, c.heartbeat_ms / 4);
  out->replica.node.step_ms_max = std::max(out->replica.node.step_ms_max, 4 * out->replica.tick_ms);
  raft::Options& raft = out->replica.node.raft;
  raft.heartbeat_ticks = static_cast<uint32_t>(ticks(c.heartbeat_ms, out->replica.tick_ms));
  raft.election_ticks = static_cast<uint32_t>(ticks(c.election_timeout_ms, out->replica.tick_ms));
  // Add one tick, because a write may start just before a tick.
  raft.disk_stall_ticks = static_cast<uint32_t>(ticks(c.disk_stall_ms, out->replica.tick_ms)) + 1;
  out->replica.node.apply_delay_ms_max = c.disk_stall_ms;
  // Subtract two ticks: the first tick after a response may come immediately, and any tick may be
  // slightly late.
  if (c.lease_reads) raft.vote_promise_ms = (raft.election_ticks - 2) * out->replica.tick_ms;
  out->replica.node.clock_drift_percent = c.clock_drift_percent;
  raft.append_bytes_max = c.append_message_bytes_max;
  raft.inflight_messages_max = static_cast<uint32_t>(c.inflight_messages_max);
  raft.inflight_bytes_max = c.inflight_bytes_max;
  raft.uncommitted_bytes_max = c.uncommitted_bytes_max;
  raft.entry_cache_bytes = c.entry_cache_bytes;
  out->replica.node.read_retry_ms = std::max<uint64_t>(50, c.election_timeout_ms / 2);
  out->replica.node.trailing_entries = c.trailing_entries;
  out->replica.node.trailing_bytes = c.trailing_bytes;
  out->lane_queue_bytes_max = c.lane_queue_bytes_max;
}

void set_limits(const Config& config, ProcessOptions* out) {
  const LimitsConfig& c = config.limits;
  node::runtime::EngineLimits& limits = out->replica.limits;
  limits.request_timeout_ms = c.request_timeout_ms;
  limits.key_bytes_max = c.key_bytes_max;
  limits.value_bytes_max = c.value_bytes_max;
  limits.txn_ops_max = c.txn_operations_max;
  limits.txn_bytes_max = c.txn_bytes_max;
  limits.proposals_max = c.proposals_max;
  limits.proposal_bytes_max = c.proposal_bytes_max;
  limits.reads_max = c.reads_max;
  limits.readers_max = c.readers_max;
  limits.reader_age_ms_max = c.reader_age_ms_max;
  limits.uploads_max = c.uploads_max;
  limits.watches_max = c.watches_max;
  limits.watch_lag_bytes_max = c.watch_lag_bytes_max;
  out->replica.node.upload_idle_ms = c.upload_idle_ms;
  out->replica.node.forwarded_requests_max = c.forwarded_requests_max;
  out->replica.node.forwarded_bytes_max = c.forwarded_bytes_max;
  out->replica.node.disk_reserve_bytes = c.disk_reserve_bytes;
  out->replica.node.quota_bytes = c.quota_bytes;
  out->replica.keyspace_cache_percent = static_cast<uint32_t>(c.keyspace_cache_percent);
  out->replica.node.sync_interval_ms = config.state_sync.interval_ms;
  out->replica.node.sync_bytes = config.state_sync.bytes;
  out->replica.node.snapshot_hold_ms = config.snapshot.hold_ms;
  if (config.integrity.mode != "off")
    out->replica.node.verify_interval_ms = config.integrity.interval_ms;
  out->replica.node.lease_checkpoint_ms = config.leases.checkpoint_ms;
  set_load_options(config.load, out->replica.load.get());
  out->replica.node.repairs = config.integrity.mode == "repair";
  out->replica.node.history = history_limits(config.history);
  out->replica.snapshot_chunk_timeout_ms = static_cast<uint32_t>(config.snapshot.chunk_timeout_ms);
  limits.blobs_max = config.snapshot.downloads_max;
  limits.blob_idle_ms_max = config.snapshot.download_idle_ms;
  out->replica.snapshot_finish_timeout_ms =
      static_cast<uint32_t>(config.snapshot.finish_timeout_ms);
}

Result<std::string> hash_password_in(const std::string& file, uint64_t cost, bool for_etcd) {
  const Result<Secret> content = read_secret_file(file);
  if (!content) return content.status();
  std::string problem;
  const auto password = sdk::parse_secret(content->view(), &problem);
  if (!password) return invalid(file + " " + problem);
  if (!sdk::is_utf8(*password)) {
    KVS_LOG(kWarn, "config",
            "auth.root_password_file: {} is not UTF-8, so kvstore-client and the console cannot "
            "log in with this password: save it as UTF-8 before root is created",
            file);
  }
  return node::runtime::hash_password(*password, cost, for_etcd);
}

Status set_auth(const Config& config, ProcessOptions* out) {
  const AuthConfig& c = config.auth;
  node::runtime::AuthOptions& auth = out->replica.auth;
  auth.required = c.required;
  auth.client_certificates = config.tls.mode(KVS_TLS_CLIENTS) != KVS_TLS_OFF &&
                             config.tls.asks_clients() && config.tls.certificate_users;
  auth.verifies_peers = !config.tls.self_signed_peers;
  auth.etcd_passwords = config.compatibility == "etcd";
  auth.accepts_plaintext_data = config.encryption.allow_plaintext;
  auth.trusts_loopback =
      config.compatibility == "etcd" && parse_address(config.bind_address).value().is_loopback();
  auth.allows_plaintext = c.allow_plaintext;
  if (c.allow_plaintext)
    KVS_LOG(kWarn, "config",
            "auth.allow_plaintext is set: without TLS, anyone on the network can read passwords "
            "and bypass auth");
  auth.open_metrics = c.open_metrics;
  auth.hash_cost = c.hash_cost;
  auth.session_ms = c.session_ms;
  auth.stale_ms_max = c.stale_ms_max;
  if (c.root_password_file.empty()) {
    if (!c.required || auth.client_certificates) return Status();
    return invalid(
        "auth.required is set, but root could not log in: set auth.root_password_file, or set up "
        "client certificates");
  }
  if (!c.required)
    return invalid("auth.root_password_file has no effect without auth.required: set both");
  const Result<std::string> hash =
      hash_password_in(c.root_password_file, c.hash_cost, auth.etcd_passwords);
  if (!hash) return invalid("auth.root_password_file: " + hash.status().message());
  auth.root_password_hash = *hash;
  return Status();
}

// Loads a plugin for the role of `load`, a method of Loader.  `instance` names it in the log, and
// defaults to the name of the plugin.
struct UsePlugin {
  Status operator()(const auto& choice, auto load, const std::string& pointer, PluginUse* into,
                    const std::optional<std::string>& instance = {}) const {
    auto table = (loader->*load)(choice.plugin, choice.options_json, pointer);
    if (!table) return table.status();
    const Result<PluginInfo> info = loader->inspect(choice.plugin);
    if (!info) return info.status();
    into->table = *table;
    into->host = services->make(instance.value_or(choice.plugin));
    into->id = info->id;
    into->version = info->version;
    into->path = info->path;
    into->config_json = choice.options_json;
    return Status();
  }

  Loader* loader;
  Services* services;
};

// A plugin that knows nothing of TLS would serve in clear text.
void require_tls_support(const TlsConfig& tls, uint32_t role, PluginUse* use) {
  const uint32_t mode = tls.mode(role);
  if (mode == KVS_TLS_OFF) return;
  const char* const key = role == KVS_TLS_PEERS ? "tls.peers" : "tls.clients";
  use->check_opened = [mode, key, host = use->host, id = use->id] {
    if (Services::has_asked_for_tls(host)) return Status();
    if (mode == KVS_TLS_REQUIRED) {
      return Status(Code::kUnsupported,
                    fmt::format("the plugin {0} does not support TLS, but {1} is \"required\": use "
                                "another plugin, or set {1} to \"optional\" to allow clear text",
                                id, key));
    }
    KVS_LOG(kWarn, "tls", "the plugin {} does not support TLS and uses only clear text", id);
    return Status();
  };
}

wire::Zone zone_of(const Config& config) {
  const auto listed = std::ranges::find(config.leader_zones, config.zone);
  if (listed == config.leader_zones.end()) return {config.zone};
  return {config.zone, static_cast<uint8_t>(listed - config.leader_zones.begin())};
}

}  // namespace

node::HistoryLimits history_limits(const HistoryConfig& config) {
  if (config.keep == "until_compacted") return node::kKeepUntilCompacted;
  return {config.keep_revisions, config.keep_ms, config.bytes_max, !config.is_keep_named};
}

void set_load_options(const LoadConfig& config, node::runtime::LoadOptions* out) {
  out->slow_ms = config.slow_ms;
  out->logs_slow = config.log_slow;
  out->prefix_depth = config.prefix_depth;
  const auto limits = std::make_shared<node::runtime::RateLimits>();
  for (const RateLimitConfig& c : config.limits)
    limits->push_back(
        {c.user, c.role, c.address, c.keyspace, c.calls_per_second, c.bytes_per_second});
  // New limits start with full allowances.
  if (const auto old = out->limits.load(); old != nullptr && *old == *limits) return;
  out->limits.store(limits->empty() ? nullptr : limits);
}

node::MembershipPolicy membership_policy(const MembershipConfig& config) {
  return {config.admit, config.replace_ms, config.remove_silent_ms};
}

node::runtime::AuditOptions make_audit_options(const Config& config) {
  using namespace node::runtime;
  static const std::map<std::string, uint8_t> kEvents = {{"auth", kAuditAuth},
                                                         {"admin", kAuditAdmin},
                                                         {"denied", kAuditDenied},
                                                         {"write", kAuditWrite},
                                                         {"read", kAuditRead}};
  const AuditConfig& c = config.audit;
  AuditOptions out;
  out.file = c.file;
  out.node = config.node_id;
  out.events = 0;
  for (const std::string& name : c.events) out.events |= kEvents.at(name);
  out.hash_keys = c.keys == "sha256";
  out.refuse_when_full = c.when_full == "refuse";
  out.file_bytes_max = c.file_bytes_max;
  out.files_max = c.files_max;
  return out;
}

Result<ProcessOptions> make_server_options(const Config& config, Loader* loader, Services* services,
                                           Metrics* metrics, const std::string& version) {
  ProcessOptions out;
  out.version = version;
  out.commit = source_commit();
  out.name = config.node_id;
  out.replica.data_dir = config.data_dir;
  out.bind_address = config.bind_address;
  out.advertise_address = config.advertise_address;
  out.replica.checked = config.checked;
  out.replica.peers_tls_required = config.tls.mode(KVS_TLS_PEERS) == KVS_TLS_REQUIRED;
  out.replica.node.cluster_name = config.cluster_name;
  out.replica.node.zone = zone_of(config);
  out.cluster.peers = config.peers;
  out.cluster.bootstrap = config.bootstrap;
  out.cluster.cluster_token = config.initial_cluster_token;
  out.replica.node.hold_feature_level = config.hold_feature_level;
  for (const std::string& listed : config.initial_members) {
    const size_t equals = listed.find('=');
    out.cluster.initial_members.push_back({listed.substr(0, equals), listed.substr(equals + 1)});
  }
  out.cluster.membership = membership_policy(config.membership);
  out.replica.metrics = metrics->table();
  out.replica.has_etcd_metrics = config.compatibility == "etcd";
  out.keeps_etcd_out = config.compatibility == "etcd";
  out.sets_etcd_data_aside = out.keeps_etcd_out && config.set_etcd_data_aside;
  out.replica.metrics_text = [metrics] { return metrics->expose(); };
  out.add_keyspace_metrics = [metrics](node::runtime::ReplicaOptions* keyspace) {
    const std::shared_ptr<const Metrics> own = metrics->add_keyspace(keyspace->keyspace);
    keyspace->metrics = own->table();
    keyspace->metrics_text = [own] { return own->expose(); };
  };
  out.replica.find_backup_time = find_backup_time;
  set_raft(config, &out);
  set_limits(config, &out);
  if (Status s = set_auth(config, &out); !s.ok()) return s;
  const bool has_open_peers = !(out.replica.peers_tls_required && out.replica.auth.verifies_peers);
  // Auth may have come from etcd's data, or from a time when all members were on loopback.
  out.replica.auth.warns_of_open_peers = has_open_peers && config.compatibility == "etcd" &&
                                         !out.replica.auth.trusts_loopback &&
                                         !out.replica.auth.required;
  if (out.replica.auth.required && has_open_peers) {
    KVS_LOG(kWarn, "config",
            "anyone who can reach {} can bypass auth: set tls.peers to \"required\"",
            config.bind_address);
  }

  const UsePlugin use{loader, services};
  if (Status s = use(config.log, &Loader::log, "/log/options", &out.replica.log); !s.ok()) return s;
  if (Status s = use(config.state, &Loader::state, "/state/options", &out.replica.state); !s.ok())
    return s;
  Status s = use(config.transport, &Loader::transport, "/transport/options", &out.transport);
  if (!s.ok()) return s;
  require_tls_support(config.tls, KVS_TLS_PEERS, &out.transport);
  for (size_t i = 0; i < config.apis.size(); ++i) {
    const ApiChoice& choice = config.apis[i];
    std::string pointer = "/apis/" + std::to_string(i) + "/options";
    PluginUse api;
    s = use(choice, &Loader::api, pointer, &api, choice.name);
    if (!s.ok()) return s;
    require_tls_support(config.tls, KVS_TLS_CLIENTS, &api);
    out.apis.push_back(
        {std::move(api), choice.name, choice.listen, choice.advertise, choice.keyspace});
  }
  return out;
}

Status load_old_plugins(const Config& config, const std::vector<EngineChange>& changes,
                        Loader* loader, Services* services, ProcessOptions* out) {
  if (!config.convert_storage) return Status();
  const UsePlugin use{loader, services};
  const char* const where = "the default options of the old plugin";
  for (const EngineChange& change : changes) {
    if (change.old_plugin.empty()) return invalid(change.describe(config));
    const PluginChoice old{change.old_plugin};
    Status status = change.role == "log"
                        ? use(old, &Loader::log, where, &out->old_log.emplace())
                        : use(old, &Loader::state, where, &out->old_state.emplace());
    if (!status.ok()) return status;
  }
  return Status();
}

}  // namespace kvstore::host
