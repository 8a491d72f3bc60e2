// The parsed command line of kvstore-client.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <ostream>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include <kvstore/client/client.hpp>

#include "audit_filter.hpp"
#include "bench/config.hpp"

namespace kvstore::cli {

struct Io;
struct Options;

// Runs a command and returns its exit code.  `client` does not connect until it is used.
using Handler = int (*)(const Options& options, client::Client& client, Io& io);

enum class Protocol { kHttp, kGrpc };
enum class Format { kTable, kJson };

// The global options for TLS and credentials.
struct SecurityOptions {
  std::string tls_dir, ca_file, user, password_file, token_file;
  // Set by load_credentials().
  client::TlsOptions tls;
  std::string password, token;
  std::string secret_file;  // has the password or the token, and may change
};

// Options of the commands user, role and key.
struct AuthOptions {
  std::string name;  // of the user or role; for key delete, the id
  std::string role;  // user grant, revoke
  std::vector<std::string> roles, capabilities;
  std::string new_password_file, password_hash_file;
  bool no_password = false;
  bool keeps_keys = false;                                // user passwd
  std::map<std::string, std::set<std::string>> prefixes;  // the access to each prefix
  std::map<std::string, std::string> range;               // fields such as "start" and "end"
  std::vector<std::string> access;                        // to `range`
  std::string label;                                      // key create
  std::string issuer;                                     // user add
  std::map<std::string, std::string> claims;              // likewise
  bool everywhere = false;                                // user delete
  bool is_cluster_wide = false;                           // role add, scope
};

struct CertOptions {
  std::string dir = "certs";
  std::string cluster = "kvstore";
  std::vector<std::string> names;  // "NAME", or for a node also "NAME=HOST,HOST"
  std::chrono::milliseconds ttl = std::chrono::days(365);
  bool new_key = false;
};

struct BackupOptions {
  std::string destination;
  std::string keep;  // empty: run does not prune
  bool dry_run = false;
  std::string periods_file;  // of list; empty: none
  std::string token_dir;     // of run and snapshot save; empty: none
  // Options of run.
  std::string name = "default";
  std::string replaces;         // empty: none
  std::string metrics_address;  // empty: none
  std::chrono::milliseconds base = std::chrono::hours(6);
  std::chrono::milliseconds base_min = std::chrono::minutes(5);
  std::chrono::milliseconds changes = std::chrono::seconds(10);
};

// Options of backup restore, export, deletions and verify, and the moment of undo.
struct RestoreOptions {
  std::optional<uint64_t> revision, until_ms;  // neither: the newest state
  std::vector<std::string> skipped_keyspaces;
  bool if_new = false;
  bool allows_outdated = false, allows_revoked = false;
  bool sets_aside = false;     // also of snapshot restore
  bool starts_server = false;  // verify --restore
  uint64_t at_least = 0, since_ms = 0;
};

// Options of the commands keyspace, member drain and member replace.
struct KeyspaceOptions {
  client::NewKeyspace keyspace;
  std::string from, to;  // nodes
  bool waits = false, undoes = false;
  std::optional<std::chrono::milliseconds> give_up_after;
};

// One cluster of a mirror.  Whatever is empty comes from the global options.
struct MirrorSideOptions {
  std::vector<std::string> servers;
  bool is_etcd = false;
  std::string keyspace;
  SecurityOptions security;
};

struct MirrorOptions {
  MirrorSideOptions from, to;
  std::vector<std::string> prefixes;
  std::string metrics_address;                                      // empty: none
  std::chrono::milliseconds wait = std::chrono::minutes(1);         // switch
  bool detaches = false, is_confirmed = false;                      // promote
  bool allows_open_raft_port = false, allows_open_standby = false;  // run
  std::vector<std::string> left_out;                                // promote: keyspaces
  std::vector<std::string> more_targets;  // rejoin: each is a list of servers
};

struct Options {
  std::string command;  // such as "member add"
  Handler handler = nullptr;
  std::vector<std::string> given_flags;  // without the dashes
  // Global options.
  std::vector<std::string> servers = client::ClientOptions().servers;
  std::string cluster;   // expected cluster id; if empty, taken from the first response
  std::string keyspace;  // empty: that of the servers' port
  client::ReadFrom read_from = client::ReadFrom::kAny;
  std::string zone;
  std::chrono::milliseconds timeout{5000};
  bool wait_for_server = false;
  Protocol protocol = Protocol::kHttp;
  Format format = Format::kTable;
  SecurityOptions security;
  // Per-command options.  The parser rejects those that do not apply to the command.
  std::string key;
  std::string value;  // "-": standard input
  std::string file;   // put, txn, import: read from here; "-": standard input; snapshot: the file
  std::string data_dir;                  // restore: the first node's data directory
  std::string as_keyspace;               // restore: into a running cluster, under this name
  std::optional<uint64_t> revision_gap;  // restore; unset: the default
  bool from_etcd = false;                // snapshot status, snapshot restore
  bool keep_revisions = false;           // snapshot restore
  std::string key_file;                  // snapshot, backup; empty: no encryption
  bool all_keyspaces = false;            // snapshot, backup
  bool allows_plaintext = false;         // snapshot, backup, mirror run
  bool raw = false;
  std::string output;
  client::ListOptions list;
  client::WatchOptions watch;
  uint64_t count = 0;  // watch: exit after this many changes; 0: no limit
  client::Condition condition;
  client::Lifetime lifetime;              // put; also the TTL for lease grant and lock
  uint64_t lease_id = 0;                  // lease commands; for grant, 0 lets the server choose
  bool once = false;                      // lease keepalive: renew only once
  std::vector<std::string> command_line;  // lock, elect, watch: the command and its arguments
  std::optional<std::chrono::milliseconds> wait;  // lock; unset: no limit
  bool keep_existing = false;                     // import: do not overwrite existing keys
  bool deletes_keys = false;                      // import: the file lists keys to delete
  std::vector<std::string> excluded_prefixes;     // import
  uint64_t skip = 0;                              // import: number of leading entries to skip
  std::string prefix;                             // delete: all keys with this prefix; namespace
  bool all = false;                               // list: as a stream; delete: every key
  uint64_t revision = 0;                          // compact; 0: the newest
  client::ReadOptions read;
  client::RequestId request;  // writes: the request id; empty: a random one
  bool request_ids = true;    // false: send no request id
  uint64_t keys_max = 0;      // namespace put; 0: no limit
  uint64_t bytes_max = 0;
  std::string node_id;
  std::string address;
  bool learner = false;
  bool host_only = false;
  bool force = false;
  KeyspaceOptions keyspaces;
  AuthOptions auth;
  CertOptions cert;
  BackupOptions backup;
  RestoreOptions restore;
  MirrorOptions mirror;
  // Options for bench.  It also uses the servers, timeout and consistency above.
  bench::Config bench;
  bool preload = false;
  double max_error_percent = 1;
  std::string sort = "bytes";  // top
  uint64_t rows = 5;           // top
  AuditFilter audit;
  client::HistoryOptions history;
  bool dry_run = false;       // delete, import, undo
  bool is_confirmed = false;  // undo, auth unify
  bool count_only = false;    // get, list
  bool has_value = false;     // put, elect: the command line gives the value or its file
  bool listens = false;       // elect

  client::ClientOptions client_options() const;
  // The keys that `key` or `prefix` select.  Without either, all keys.
  client::KeyRange range() const;
  // "put mykey", for messages.
  std::string title() const;
};

// Like sdk::parse_duration_ms().  Also returns nullopt if the duration is outside min..max.
std::optional<std::chrono::milliseconds> parse_duration(
    std::string_view text, std::chrono::milliseconds min = std::chrono::milliseconds(1),
    std::chrono::milliseconds max = std::chrono::hours(1));

// Returns the options, or an exit code if there is nothing left to run.  The code is 0 after
// printing help, the version or a completion script to `out`, and 2 after printing a usage error to
// `err`.
std::variant<Options, int> parse_options(int argc, const char* const* argv, std::ostream& out,
                                         std::ostream& err, bool err_is_terminal = false);

}  // namespace kvstore::cli
