// The server configuration and its defaults.  It is read from JSON and validated against
// config/schema.json, which is compiled into the program. docs/reference/settings.md lists every
// key.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include <kvstore/sdk/text/host_port.hpp>

#include "base/status.hpp"
#include "host/tls_config.hpp"

namespace kvstore::host {

// A plugin for one role.
struct PluginChoice {
  std::string plugin;               // a name in plugin_dir, or a path with a slash
  std::string options_json = "{}";  // passed to the plugin verbatim
};

struct ApiChoice {
  std::string name;  // unique; never empty in a finished Config
  std::string plugin;
  std::string listen;
  std::string advertise;  // empty: listen
  std::string options_json = "{}";
  std::string keyspace = "default";
};

// The options of an api-grpc that serves only probes and metrics.
inline constexpr std::string_view kMonitoringOptions =
    R"({"monitoring_only": true, "plain": true, "event_loops": 1, "work_threads": 1,
        "max_connections": 256, "max_request_bytes": 1024, "max_memory_bytes": 67108864})";

struct RaftConfig {
  uint64_t heartbeat_ms = 100;
  uint64_t election_timeout_ms = 700;
  bool lease_reads = false;
  uint64_t clock_drift_percent = 10;
  uint64_t disk_stall_ms = 2'000;
  uint64_t append_message_bytes_max = 1 << 20;
  uint64_t inflight_messages_max = 256;
  uint64_t inflight_bytes_max = 16 << 20;
  uint64_t uncommitted_bytes_max = 256 << 20;
  uint64_t entry_cache_bytes = 64 << 20;
  uint64_t trailing_entries = 10'000;
  uint64_t trailing_bytes = 256 << 20;
  uint64_t lane_queue_bytes_max = 64 << 20;
};

struct IssuerConfig {
  std::string url, audience;
  std::string jwks_url, jwks_file, ca_file, token_file;
};

struct AuthConfig {
  bool required = false;
  std::string root_password_file;
  bool allow_plaintext = false;
  bool open_metrics = false;
  uint64_t hash_cost = 5;
  uint64_t session_ms = 3'600'000;
  uint64_t stale_ms_max = 10'000;
  std::vector<IssuerConfig> issuers;
};

struct AuditConfig {
  std::string file;  // empty: off
  std::vector<std::string> events{"auth", "admin", "denied"};
  std::string keys = "plain";
  uint64_t file_bytes_max = 100 << 20;
  uint64_t files_max = 10;
  std::string when_full = "drop";
};

struct StateSyncConfig {
  uint64_t interval_ms = 5'000;
  uint64_t bytes = 64 << 20;
};

struct LimitsConfig {
  uint64_t request_timeout_ms = 5'000;
  uint64_t key_bytes_max = 4'096;
  uint64_t value_bytes_max = 64 << 20;
  uint64_t txn_operations_max = 128;
  uint64_t txn_bytes_max = 1 << 20;
  uint64_t proposals_max = 8'192;
  uint64_t proposal_bytes_max = 256 << 20;
  uint64_t reads_max = 16'384;
  uint64_t readers_max = 4'096;
  uint64_t reader_age_ms_max = 600'000;
  uint64_t uploads_max = 64;
  uint64_t upload_idle_ms = 600'000;
  uint64_t watches_max = 50'000;
  uint64_t watch_lag_bytes_max = 4 << 20;
  uint64_t forwarded_requests_max = 8'192;
  uint64_t forwarded_bytes_max = 256 << 20;
  uint64_t disk_reserve_bytes = 256 << 20;
  uint64_t quota_bytes = 0;
  uint64_t memory_bytes = 0;
  uint64_t keyspace_cache_percent = 10;

  // Returns memory_bytes, or the limit of this process if that is 0.
  uint64_t memory_budget_bytes() const;
};

struct SnapshotConfig {
  uint64_t hold_ms = 600'000;
  uint64_t chunk_timeout_ms = 30'000;
  uint64_t finish_timeout_ms = 120'000;
  uint64_t downloads_max = 4;
  uint64_t download_idle_ms = 60'000;
};

struct HistoryConfig {
  std::string keep = "recent";
  uint64_t keep_revisions = 10'000;
  uint64_t keep_ms = 3'600'000;
  uint64_t bytes_max = 256 << 20;
  bool is_keep_named = false;  // by a source or by the compatibility; this is not a key
};

struct MembershipConfig {
  std::vector<std::string> admit;
  uint64_t replace_ms = 0;
  uint64_t remove_silent_ms = 0;
};

struct IntegrityConfig {
  std::string mode = "repair";
  uint64_t interval_ms = 86'400'000;
};

struct LeasesConfig {
  uint64_t checkpoint_ms = 5'000;
};

struct RateLimitConfig {
  std::string user, role, address, keyspace;
  uint64_t calls_per_second = 0;
  uint64_t bytes_per_second = 0;
};

struct LoadConfig {
  uint64_t slow_ms = 100;
  bool log_slow = false;
  uint64_t prefix_depth = 2;
  std::vector<RateLimitConfig> limits;
};

// The sources of keys, see key_source.hpp.  Empty: none.
struct EncryptionConfig {
  std::string key;
  std::string old_key;
  std::string restore_key;
  bool allow_plaintext = false;
};

// The version of the configuration's format.
inline constexpr uint64_t kConfigFormat = 1;

struct Config {
  uint64_t format = kConfigFormat;
  std::string node_id;
  std::string cluster_name = "kvstore";
  std::string zone;
  std::vector<std::string> leader_zones;
  std::string compatibility = "none";
  std::string bind_address = "127.0.0.1:7001";
  std::string advertise_address;  // empty: bind_address
  std::string metrics_address;    // finish() adds it to `apis`
  std::string data_dir;           // never empty after finish()
  bool bootstrap = false;
  bool insecure = false;
  std::vector<std::string> peers;
  std::vector<std::string> initial_members;  // "name=host:port"
  std::string initial_cluster_token;
  std::string plugin_dir;  // never empty after finish()
  bool set_etcd_data_aside = false;
  bool convert_storage = true;
  bool hold_feature_level = false;
  bool checked = false;
  bool core_dumps = false;
  std::string log_level = "info";
  std::string log_file;     // empty: stderr
  PluginChoice log, state;  // if unnamed, chosen from the contents of data_dir
  PluginChoice transport{"transport-thrift"};
  std::vector<ApiChoice> apis{{"api-http", "api-http", "127.0.0.1:8081", "", "{}"}};
  TlsConfig tls;
  RaftConfig raft;
  AuditConfig audit;
  AuthConfig auth;
  StateSyncConfig state_sync;
  LimitsConfig limits;
  SnapshotConfig snapshot;
  EncryptionConfig encryption;
  HistoryConfig history;
  MembershipConfig membership;
  IntegrityConfig integrity;
  LeasesConfig leases;
  LoadConfig load;

  // One-line warnings for the operator about settings that are valid but need attention.
  std::vector<std::string> warnings;
};

// Merges settings from several sources into a Config.  Later sources override earlier ones.  Each
// source is validated separately, so that an error can name its source.
//
//   ConfigBuilder b;
//   b.add_file("node1.json"); b.set("--bind-address", "bind_address", "\"10.0.0.1:7001\"");
//   Result<Config> config = b.finish("/usr/bin");
//
// Errors are kInvalid with one line "source: /json/pointer: what is wrong; remedy".
class ConfigBuilder {
 public:
  ConfigBuilder();
  ~ConfigBuilder();

  // Adds a JSON file.  Returns kNotFound or kIo if it cannot be read.
  Status add_file(const std::string& path);
  const std::string& file_text() const { return file_text_; }
  Status add_text(const std::string& source, std::string_view json);
  // Sets the key at a dotted path such as "raft.heartbeat_ms" or "apis.0.listen".  `value` is
  // parsed as JSON; if that fails, it is treated as a string.  Keys of the gRPC API that finish()
  // adds are set and validated there.
  Status set(const std::string& source, const std::string& path, std::string_view value);
  // These three ignore the APIs of other keyspaces than `default`.
  // Sets the port of the first "api-http" API.  If there is none, adds one on loopback.
  Status set_http_port(const std::string& source, uint16_t port);
  // Like set_http_port(), but sets the full "host:port" address.
  Status set_http_address(const std::string& source, const std::string& address);
  // Sets the port of the first "api-grpc" API.  If there is none, finish() adds one on the host of
  // the HTTP API.
  Status set_grpc_port(const std::string& source, uint16_t port);

  // Validates the merged settings and returns the Config.  The default plugin_dir is relative to
  // `program_dir`, the directory of the executable.
  Result<Config> finish(const std::string& program_dir) const;

 private:
  struct Document;
  std::unique_ptr<Document> document_;
  std::string file_text_;
};

// Reads a configuration file.  Returns kNotFound or kIo if that fails.
Result<std::string> read_config_text(const std::string& path);

// Returns the complete configuration as indented JSON, as printed by --print-config.
std::string to_json(const Config& config);

// Returns the dotted paths of the keys whose values differ, in alphabetical order.
std::vector<std::string> changed_keys(const Config& a, const Config& b);

// The text of config/schema.json.
std::string_view config_schema();

// Validates options against a plugin's schema.  Errors are prefixed with `where`, for example
// "node1.json: /log/options".  Returns kInternal if the schema itself is invalid.
Status validate_options(std::string_view schema, std::string_view options_json,
                        const std::string& where);

// Parses "host:port" or "[v6]:port".  Rejects an empty host.
Result<sdk::HostPort> parse_address(std::string_view text);

}  // namespace kvstore::host
