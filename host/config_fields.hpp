// The scalar configuration keys, listed once for both reading and writing JSON.  Internal.
#pragma once

#include <type_traits>

#include <boost/preprocessor/seq/for_each.hpp>
#include <boost/preprocessor/stringize.hpp>
#include <boost/preprocessor/variadic/to_seq.hpp>

#include "host/config.hpp"

namespace kvstore::host {

#define KVS_VISIT_MEMBER(unused, object, member) visit(BOOST_PP_STRINGIZE(member), object.member);

// Defines function(object, visit) for a Type, const or not.  It calls visit(key, member) for the
// listed members in their order.  A key has the name of its member.
#define KVS_CONFIG_FIELDS(function, Type, ...)                                             \
  template <typename T, typename Visit>                                                    \
  requires std::is_same_v<std::remove_const_t<T>, Type>                                    \
  void function(T& object, Visit&& visit) {                                                \
    BOOST_PP_SEQ_FOR_EACH(KVS_VISIT_MEMBER, object, BOOST_PP_VARIADIC_TO_SEQ(__VA_ARGS__)) \
  }

KVS_CONFIG_FIELDS(for_each_section, Config, tls, raft, audit, auth, state_sync, limits, snapshot,
                  encryption, history, membership, integrity, leases, load)

KVS_CONFIG_FIELDS(for_each_key, Config, format, node_id, cluster_name, zone, leader_zones,
                  compatibility, bind_address, advertise_address, metrics_address, data_dir,
                  bootstrap, insecure, peers, initial_members, initial_cluster_token, plugin_dir,
                  set_etcd_data_aside, convert_storage, hold_feature_level, checked, core_dumps,
                  log_level, log_file)

KVS_CONFIG_FIELDS(for_each_key, ApiChoice, name, plugin, listen, advertise, keyspace)

KVS_CONFIG_FIELDS(for_each_key, TlsConfig, dir, ca_file, cert_file, key_file, client_ca_file,
                  crl_file, peers, clients, client_certificate, peer_names, client_names,
                  api_cert_file, api_key_file, self_signed_api, self_signed_peers, unnamed_peers,
                  verify_peer_hosts, certificate_users, allow_readable_keys, cipher_suites,
                  min_version, reload_ms)

KVS_CONFIG_FIELDS(for_each_key, RaftConfig, heartbeat_ms, election_timeout_ms, lease_reads,
                  clock_drift_percent, disk_stall_ms, append_message_bytes_max,
                  inflight_messages_max, inflight_bytes_max, uncommitted_bytes_max,
                  entry_cache_bytes, trailing_entries, trailing_bytes, lane_queue_bytes_max)

KVS_CONFIG_FIELDS(for_each_key, AuditConfig, file, events, keys, file_bytes_max, files_max,
                  when_full)

KVS_CONFIG_FIELDS(for_each_key, AuthConfig, required, root_password_file, allow_plaintext,
                  open_metrics, hash_cost, session_ms, stale_ms_max, issuers)

KVS_CONFIG_FIELDS(for_each_key, IssuerConfig, url, audience, jwks_url, jwks_file, ca_file,
                  token_file)

KVS_CONFIG_FIELDS(for_each_key, StateSyncConfig, interval_ms, bytes)

KVS_CONFIG_FIELDS(for_each_key, LimitsConfig, request_timeout_ms, key_bytes_max, value_bytes_max,
                  txn_operations_max, txn_bytes_max, proposals_max, proposal_bytes_max, reads_max,
                  readers_max, reader_age_ms_max, uploads_max, upload_idle_ms, watches_max,
                  watch_lag_bytes_max, forwarded_requests_max, forwarded_bytes_max,
                  disk_reserve_bytes, quota_bytes, memory_bytes, keyspace_cache_percent)

KVS_CONFIG_FIELDS(for_each_key, SnapshotConfig, hold_ms, chunk_timeout_ms, finish_timeout_ms,
                  downloads_max, download_idle_ms)

KVS_CONFIG_FIELDS(for_each_key, EncryptionConfig, key, old_key, restore_key, allow_plaintext)

KVS_CONFIG_FIELDS(for_each_key, HistoryConfig, keep, keep_revisions, keep_ms, bytes_max)

KVS_CONFIG_FIELDS(for_each_key, MembershipConfig, admit, replace_ms, remove_silent_ms)

KVS_CONFIG_FIELDS(for_each_key, IntegrityConfig, mode, interval_ms)

KVS_CONFIG_FIELDS(for_each_key, LeasesConfig, checkpoint_ms)

KVS_CONFIG_FIELDS(for_each_key, LoadConfig, slow_ms, log_slow, prefix_depth, limits)

KVS_CONFIG_FIELDS(for_each_key, RateLimitConfig, user, role, address, keyspace, calls_per_second,
                  bytes_per_second)

template <typename T>
concept ListElement = std::is_same_v<T, RateLimitConfig> || std::is_same_v<T, IssuerConfig>;

// For nlohmann_json, which converts the lists with them.
template <typename Document, ListElement T>
void from_json(const Document& object, T& element) {
  for_each_key(element, [&](const char* key, auto& member) { member = object.value(key, member); });
}
template <typename Document, ListElement T>
void to_json(Document& object, const T& element) {
  for_each_key(element, [&](const char* key, const auto& member) { object[key] = member; });
}

}  // namespace kvstore::host
