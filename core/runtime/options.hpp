// The settings of a process, and of each of its replicas.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <kvstore/abi/host.h>

#include "base/status.hpp"
#include "controller/keyspaces/catalog.hpp"
#include "controller/members/cluster_options.hpp"
#include "kv/auth/records.hpp"
#include "kv/store.hpp"
#include "node/options.hpp"
#include "runtime/engine_limits.hpp"
#include "runtime/load_options.hpp"
#include "runtime/outside_token.hpp"
#include "seal/cipher.hpp"
#include "wire/backup_status.hpp"

namespace kvstore::node::runtime {

class AuditLog;

// One plugin in one role.
struct PluginUse {
  const void* table = nullptr;  // function table of the role's interface
  const kvs_host* host = nullptr;
  std::string id;       // the plugin's manifest id
  std::string version;  // the plugin's version
  std::string path;
  std::string config_json = "{}";
  // For an API or transport: called between open() and start(). An error prevents the start.
  std::function<Status()> check_opened = [] { return Status(); };
};

struct ApiUse {
  PluginUse plugin;
  std::string name;  // instance name
  std::string listen_address;
  std::string advertise_address;           // empty: the bound address
  std::string keyspace{kDefaultKeyspace};  // of the calls that name none
};

// The keys of the configuration section "encryption". Each may be null.
struct MasterKeys {
  seal::KeyPtr key;  // null: the data is not encrypted
  seal::KeyPtr old_key;
  seal::KeyPtr restore_key;
};

// docs/reference/settings.md describes the keys `auth.*`.
struct AuthOptions {
  bool required = false;
  // In a keyspace other than `default`: the mode of its first rules.  It serves nothing before
  // them.
  kv::auth::Mode inherited_mode = kv::auth::Mode::kOff;
  bool is_copy = false;              // it serves only its mirror until that has set its role
  bool is_born_unified = false;      // its leader makes those rules; see Keyspace
  std::string inherited_hash;        // see kv::auth::Standing
  TokenCheck check_outside_token;    // empty: there are no issuers
  std::string root_password_hash;    // for the first administrator; empty: no password
  bool client_certificates = false;  // clients can present certificates to this node
  bool allows_plaintext = false;
  bool stores_plaintext = false;  // there is no encryption at rest
  bool open_metrics = false;
  // New hashes are bcrypt, and an empty password may log in if its hash was imported.
  bool etcd_passwords = false;
  bool accepts_plaintext_data = false;  // encryption.allow_plaintext
  bool verifies_peers = true;           // false if their certificates are self-signed
  // The Raft port is on the loopback interface, and that suffices for auth if all members are.
  bool trusts_loopback = false;
  bool warns_of_open_peers = false;  // once auth is on
  uint64_t hash_cost = 5;
  uint64_t session_ms = 3'600'000;
  uint64_t stale_ms_max = 10'000;  // 0: no limit
};

struct ReplicaOptions {
  std::string keyspace{kDefaultKeyspace};
  uint64_t group = 0;               // its number; 0: `default`
  std::string data_dir;             // has the folders `log` and `state`
  bool checked = false;             // plugins behind the checking proxy
  bool peers_tls_required = false;  // tls.peers is "required"
  uint64_t tick_ms = 25;
  uint32_t snapshot_chunk_timeout_ms = 30'000;
  uint32_t snapshot_finish_timeout_ms = 120'000;  // time for the receiver to install
  uint32_t keyspace_cache_percent = 10;           // see cache_percent()
  Options node;                                   // raft.id is filled in
  EngineLimits limits;
  AuthOptions auth;
  std::shared_ptr<LoadOptions> load = std::make_shared<LoadOptions>();
  PluginUse log;
  PluginUse state;
  const kvs_metrics* metrics = nullptr;  // may be null
  bool has_etcd_metrics = false;
  std::function<std::string()> metrics_text;
  // Reads the status keys of the backup agents.  Runs on the pool.  May be empty.
  std::function<Result<wire::BackupTimes>(kv::Store&, const wire::ClusterId&, uint64_t wall_ms)>
      find_backup_time;
  AuditLog* audit = nullptr;  // null: off; must outlive the server

  // The share of the configured caches that this keyspace gets.
  uint32_t cache_percent() const { return group == 0 ? 100 : keyspace_cache_percent; }
  uint64_t cache_share(uint64_t bytes) const { return bytes * cache_percent() / 100; }
};

struct ProcessOptions {
  // Those of `default`.  replica_options() derives those of the other keyspaces.
  ReplicaOptions replica;
  std::string version;  // program version, for status reports
  std::string commit;   // likewise
  std::string name;     // node_id
  std::string bind_address;
  std::string advertise_address;  // empty: bind_address with the bound port
  bool keeps_etcd_out = false;    // see disk/etcd_folder.hpp
  bool sets_etcd_data_aside = false;
  uint64_t lane_queue_bytes_max = 64 << 20;
  uint64_t drain_ms = 2'500;  // Server::stop(): leadership transfer and open requests
  ClusterOptions cluster;
  MasterKeys master_keys;
  // For Server::restart(), because the server does not keep them.
  std::function<Result<MasterKeys>()> load_master_keys = [] { return MasterKeys(); };
  // With convert_storage: the plugins that wrote the directory, where they are not the chosen ones.
  std::optional<PluginUse> old_log, old_state;
  // Long steps of Server::start() call it often.  If it returns true, the start is CANCELLED.
  std::function<bool()> is_stop_requested = [] { return false; };
  PluginUse transport;
  std::vector<ApiUse> apis;
  // Sets `metrics` and `metrics_text` in the options of another keyspace.  Its series must
  // disappear with the last copy of `metrics_text`.  If empty, such keyspaces have no metrics.
  std::function<void(ReplicaOptions* keyspace)> add_keyspace_metrics;
  // Called on the raft thread with the names of the voters, at least after each change. May be
  // empty.
  std::function<void(const std::vector<std::string>&)> on_voters;
  std::function<void(const Membership&)> on_membership;  // likewise
  // Called on a fatal error. The program should call Server::stop() and exit with an error.
  std::function<void(const Status&)> on_fatal;
  // Called during a restore, a repair or a recovery. The program must then call Server::restart().
  std::function<void()> on_restart_needed;
};

}  // namespace kvstore::node::runtime
