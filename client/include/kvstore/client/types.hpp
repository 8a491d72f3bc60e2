// Argument and result types for kvstore::client::Client.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

struct ssl_ctx_st;

namespace kvstore::client {

struct Transport;

// PEM files for https:// servers.  A new connection reads them again if they have changed.
struct TlsOptions {
  // Returns ca.crt and crl.pem of `directory`, and client.crt and client.key if they exist.
  static TlsOptions of_directory(const std::string& directory);

  std::string ca_file{};    // the CAs to trust; empty: those of the system
  std::string cert_file{};  // the client's certificate and its issuers; empty: none
  std::string key_file{};   // its private key, unencrypted
  std::string crl_file{};   // one revocation list for each CA; empty: none
  bool awaits_crl = false;  // crl_file does not exist yet, and applies as soon as it does
  // Gets OpenSSL's SSL_CTX after the files were read, for example to add certificates from memory.
  // If it is set, the CAs of the system are not trusted by default.  Return false for an error.
  std::function<bool(ssl_ctx_st* context)> configure{};

  bool empty() const {
    return ca_file.empty() && cert_file.empty() && crl_file.empty() && !configure;
  }
};

// A session token or a service key.
struct Token {
  std::string text;
  uint64_t expires_ms = 0;  // Unix time; 0: unknown
};

// Selects the server for get(), list(), stream() and watch().  It does not affect their
// consistency.
enum class ReadFrom {
  kAny,      // the same as for other calls
  kNearest,  // the fastest in ClientOptions::zone, then the fastest of the others
};

struct ClientOptions {
  // Base URLs, "https://host:port" or "http://host:port", tried in this order.  At least one, at
  // most 64.  "host:port" means https if `tls` names a file, and http otherwise.
  std::vector<std::string> servers{"http://127.0.0.1:8081"};
  // Timeout for one call, including retries, 1 ms..1 h.  Sending a large value extends it by one
  // second per 4 MiB.
  std::chrono::milliseconds timeout{5000};
  // If true, key writes carry a random request id and take effect only once.  A write with an
  // unknown outcome is then retried on the next server until the timeout.  If false, such a write
  // fails immediately with kUnknownOutcome.
  bool request_ids = true;
  // If true, writes without an id are also retried when their outcome is unknown.  Such a write may
  // take effect twice, possibly after another client's later write, so use this only where that is
  // harmless.  If the retry also fails, the error is still kUnknownOutcome.
  bool repeat_unknown_writes = false;
  // The expected cluster id, as in the cluster status, or "first" for that of the first response.
  // Other clusters are skipped.  Empty is like "first", but the client follows a planned switch.
  std::string cluster{};
  // Null selects HTTP.  The gRPC transport of kvstore-client is not part of the installed library.
  const Transport* transport = nullptr;
  TlsOptions tls{};
  // Credentials: either a token, or a user and a password.  They take precedence over the client
  // certificate.  Without TLS, they are sent only to loopback addresses.
  std::string token{};  // a session token or a service key
  std::string user{};   // the client logs in, and renews the session automatically
  std::string password{};
  // The keyspace of all calls.  If empty, it is that of the servers' port, usually "default".  A
  // keyspace has its own cluster id and users.  A server that does not host it redirects the
  // client.
  std::string keyspace{};
  // With kNearest, background threads measure `servers` at the first read, and at most every 30 s.
  ReadFrom read_from = ReadFrom::kAny;
  std::string zone{};  // where this client runs, for kNearest; empty: unknown
  // If true, even the first call keeps trying until its timeout if no server accepts a connection.
  bool wait_for_server = false;
  // These replace `token` and `password`.  The client follows their changes.
  std::string token_file{}, password_file{};
};

// Response metadata.
struct ResponseInfo {
  std::string server;     // URL of the server that responded
  std::string node;       // its node name; empty if not reported
  uint64_t revision = 0;  // the store's revision; 0 if not reported
  // True if this is the stored response to an earlier attempt with the same request id.
  bool replayed = false;
  // True if a replayed response omits values or items.  The cluster does not retain them above 4
  // KiB.
  bool shortened = false;
  std::string cluster{};  // the server's cluster id; empty if not reported
};

// A precondition on the key being written.  By default, the write is unconditional.
struct Condition {
  std::optional<uint64_t> mod_revision;  // the key's mod_revision must equal this
  bool absent = false;                   // the key must not exist
};

// Controls when a key expires.  Set at most one field.  By default, the key does not expire.  Every
// put replaces the key's lifetime, so a put without one makes the key permanent.
struct Lifetime {
  uint64_t lease = 0;                // delete the key when this lease ends
  std::chrono::milliseconds ttl{0};  // delete the key after this time, 100 ms..365 days
};

enum class Consistency {
  kLinearizable,  // sees every write acknowledged before the call
  kLease,         // linearizable if clock drift is bounded; saves a round trip
  kStale,         // sees whatever the contacted node has applied
};

struct ReadOptions {
  Consistency consistency = Consistency::kLinearizable;
  // With kStale, fail if the data may be older than this (at least 1 ms).  Unset means no limit.
  std::optional<std::chrono::milliseconds> max_staleness;
  // Wait until the node has applied this revision; 0: any.
  uint64_t min_revision = 0;
  // Read at this revision; 0 means the latest.  Fails with kRefused and code "compacted" if it has
  // been compacted, or code "future_revision" if it does not exist yet.
  uint64_t revision = 0;
  // For reads into a sink: called with the value's size before any data, if the size is known.
  std::function<void(uint64_t bytes)> on_size;
};

// Supplies a value to upload.  `read` copies the bytes at `offset` into `buffer` and returns their
// count, or 0 on failure.  Reading restarts at offset 0 if the request is retried.
struct ValueSource {
  uint64_t bytes = 0;
  std::function<size_t(uint64_t offset, char* buffer, size_t capacity)> read;

  // Borrows `value` until the call returns.
  static ValueSource of(std::string_view value);
};

// Receives a downloaded value in contiguous chunks.  The offset restarts at 0 if the read is
// retried on another server.  Return false to stop the call with kCancelled.
using ValueSink = std::function<bool(uint64_t offset, std::string_view bytes)>;

struct PutResult {
  uint64_t revision = 0;  // of the write
  ResponseInfo info;
};

struct DeleteResult {
  uint64_t deleted = 0;  // 0 or 1
  ResponseInfo info;
};

// A key and its value.  Revisions that the response does not include are 0.
struct Item {
  std::string key;
  std::string value;
  // The value's size, even if the value is omitted.
  uint64_t value_bytes = 0;
  bool value_omitted = false;
  uint64_t create_revision = 0;
  uint64_t mod_revision = 0;
  uint64_t version = 0;
  uint64_t lease = 0;                // 0: none
  std::chrono::milliseconds ttl{0};  // per-key TTL; 0: none
};

struct GetResult {
  Item item;  // without the value after a read into a sink
  ResponseInfo info;
};

// Computes a key's new value.  `current` is unset if the key does not exist.  Return nullopt to
// write nothing and stop the call with kCancelled.
using UpdateFunction =
    std::function<std::optional<std::string>(const std::optional<Item>& current)>;

struct ListOptions {
  std::string prefix;
  uint64_t limit = 0;  // 0: no limit
  bool keys_only = false;
  bool reverse = false;  // descending key order
  ReadOptions read;
  bool with_large_values = true;  // if false, list() omits values above 1 MiB
};

// Receives one item.  Return false to stop the listing with kCancelled.
using ItemSink = std::function<bool(const Item& item)>;

struct ListResult {
  uint64_t count = 0;  // items delivered
  bool more = false;   // the listing was truncated by the limit
  ResponseInfo info;
};

struct ListPage {
  std::vector<Item> items;  // may be empty even if further pages follow
  std::string cursor;       // empty: this is the last page
  ResponseInfo info;
};

struct PluginUse {
  std::string role;  // "log", "state" or "transport"
  std::string id, version;
};

struct Member {
  std::string node_id;  // the name
  std::string address;  // Raft transport address
  std::string role;     // "voter", "learner", "host" or "pending"
  std::string state;    // "probe", "replicate", "snapshot"; empty when unknown
  bool is_leader = false;
  bool reported = false;  // true if the leader reported the fields below
  bool healthy = false;
  uint64_t match_index = 0;
  uint64_t lag = 0;
  std::string problem{};           // why it is absent or damaged; empty if no problem is known
  std::vector<PluginUse> plugins;  // empty if unknown to the contacted node
  std::string zone{};              // empty if it has none, or if unknown to the contacted node
};

// The position up to which a node's state is known to be durable.
struct TakenSnapshot {
  uint64_t index = 0, term = 0, revision = 0;
  uint64_t first_index = 0;  // first index in the node's log
  ResponseInfo info;
};

struct ClusterStatus {
  std::string cluster_name, cluster_id;
  std::string node_id, role;       // of the responding node
  std::string leader;              // name; empty: none known
  std::string leader_api_address;  // empty: unknown
  uint64_t term = 0, commit_index = 0, applied_index = 0, first_index = 0, last_index = 0;
  uint64_t revision = 0;
  std::vector<Member> members;
  std::string source;     // "leader", or "local" if the leader did not report member progress
  std::string problem{};  // why there is no leader, and what to do; empty if there is one
  std::string json;       // the raw response body
  ResponseInfo info;
};

struct AddResult {
  std::string node_id, address;
  std::string state;  // as Member::role; the remaining steps are automatic
  // Why the node is pending.  If `blocked` is true, it stays pending until the cause is fixed.
  std::string reason{};
  bool blocked = false;
  std::string json;
  ResponseInfo info;
};

// A lease lasts for `ttl` from the time its last grant or keep-alive request was sent.  A leader
// change may extend it.  Its keys are deleted when it ends.
struct Lease {
  uint64_t id = 0;
  std::chrono::milliseconds ttl{0};
  std::chrono::milliseconds remaining{0};  // by the leader's clock; 0 after grant, keep-alive
  std::vector<std::string> keys;           // set only by get_lease(); at most 1,000
  bool more_keys = false;                  // pass the last key to get_lease() for the next ones
  ResponseInfo info;
};

struct LeaseList {
  std::vector<Lease> leases;  // sorted by id
  ResponseInfo info;
};

struct RevokeResult {
  uint64_t deleted = 0;  // keys
  ResponseInfo info;
};

struct HealthCheck {
  std::string name;
  bool ok = false;
  std::string message;
};

struct Health {
  bool ok = false;        // the node is serving requests
  bool degraded = false;  // the node is serving requests, but a check is failing
  std::string node_id, role;
  std::vector<HealthCheck> checks;
  std::string json;
  ResponseInfo info;
};

}  // namespace kvstore::client
