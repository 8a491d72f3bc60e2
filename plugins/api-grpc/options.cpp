#include "options.hpp"

#include "api/default_read.hpp"

namespace kvstore::grpc {

const char kOptionsSchema[] = R"json({
  "$schema": "http://json-schema.org/draft-07/schema#",
  "title": "Options of api-grpc",
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "emulated_version": {"type": "string", "pattern": "^[0-9]+[.][0-9]+[.][0-9]+$", "default": "3.6.0",
      "description": "The etcd version that the server reports, as x.y.z."},
    "progress_notify_ms": {"type": "integer", "minimum": 10, "maximum": 3600000, "default": 5000,
      "description": "Interval between progress notifications on an idle watch that asks for them."},
    "max_request_bytes": {"type": "integer", "minimum": 1024, "maximum": 268435456, "default": 1572864,
      "description": "Maximum size of a write request, like --max-request-bytes in etcd. Any message may be 512 KiB larger."},
    "max_txn_operations": {"type": "integer", "minimum": 1, "maximum": 10000,
      "description": "A lower limit than limits.txn_operations_max for the operations in one branch of etcd's Txn."},
    "max_memory_bytes": {"type": "integer", "minimum": 1048576, "maximum": 68719476736, "default": 536870912,
      "x-memory-divisor": 16,
      "description": "Memory for the calls in progress and their messages."},
    "event_loops": {"type": "integer", "minimum": 0, "maximum": 64, "default": 0,
      "description": "Number of event loop threads. 0 means half the cores, at least 1 and at most 4."},
    "work_threads": {"type": "integer", "minimum": 1, "maximum": 256, "default": 4,
      "description": "Initial number of threads for blocking work, such as reads. More are added when all are blocked."},
    "max_connections": {"type": "integer", "minimum": 8, "maximum": 65536, "default": 4096,
      "x-descriptors": 1,
      "description": "Maximum number of open connections. At the limit, the longest-idle connection is closed. If none is idle, the new one is closed."},
    "max_connections_per_address": {"type": "integer", "minimum": 0, "maximum": 65536, "default": 0,
      "description": "Maximum number of open connections per client address. 0 means no limit."},
    "max_streams_per_connection": {"type": "integer", "minimum": 1, "maximum": 1000000, "default": 32768,
      "description": "Maximum number of concurrent calls on one HTTP/2 connection. Clients queue further calls."},
    "max_header_bytes": {"type": "integer", "minimum": 1024, "maximum": 65536, "default": 32768,
      "description": "Maximum total size of the header fields of a request."},
    "header_timeout_ms": {"type": "integer", "minimum": 1, "maximum": 600000, "default": 5000,
      "description": "Time allowed for the first bytes of a connection, and for a header once it has begun."},
    "body_timeout_ms": {"type": "integer", "minimum": 1, "maximum": 600000, "default": 10000,
      "description": "Time allowed to receive a message, in addition to its transfer time at min_bytes_per_second."},
    "send_timeout_ms": {"type": "integer", "minimum": 1, "maximum": 600000, "default": 10000,
      "description": "Time allowed for the client to read a response, in addition to its transfer time. Open calls are ended only if memory is short."},
    "min_bytes_per_second": {"type": "integer", "minimum": 1, "maximum": 1073741824, "default": 16384,
      "description": "Minimum rate at which a client must send or read a message."},
    "keep_alive_timeout_ms": {"type": "integer", "minimum": 1, "maximum": 3600000, "default": 75000,
      "description": "Time after which an idle HTTP/1.1 connection is closed. Idle HTTP/2 connections stay open."},
    "default_consistency": {"type": "string", "enum": ["linearizable", "lease", "stale"], "default": "linearizable",
      "description": "Consistency of the reads of keys that do not specify one."},
    "default_max_staleness": {"type": "string", "default": "",
      "description": "Maximum staleness of the reads that are stale by default, such as 5s. Empty means no limit."},
    "allowed_origins": {"type": "array", "default": [], "maxItems": 100,
      "items": {"type": "string", "pattern": "^https?://[^/]+$", "maxLength": 300},
      "description": "Origins of web pages that may use the JSON gateway, as in api-http."},
    "allowed_hosts": {"type": "array", "default": [], "maxItems": 100,
      "items": {"type": "string", "pattern": "^[^/:]+$", "maxLength": 300},
      "description": "Host names that clients of the JSON gateway may use, as in api-http."},
    "other_addresses": {"type": "array", "default": [], "maxItems": 16, "items": {"type": "string"},
      "description": "More addresses to listen on, as host:port or unix://path."},
    "plain_addresses": {"type": "array", "default": [], "maxItems": 16, "items": {"type": "string"},
      "description": "The same, but without TLS, whatever tls.clients says."},
    "plain": {"type": "boolean", "default": false,
      "description": "Serve the main address without TLS, whatever tls.clients says."},
    "monitoring_only": {"type": "boolean", "default": false,
      "description": "Serve only the probes and /metrics, which then needs no user."},
    "etcd_rules": {"type": "boolean", "default": false, "x-compatibility": {"etcd": true},
      "description": "Follow etcd in shared leases, empty passwords, prev_kv after a compaction, the hash of an empty store and the texts of some errors."},
    "etcd_metrics": {"type": "boolean", "default": false, "x-compatibility": {"etcd": true},
      "description": "Export the metrics of calls under etcd's names too."},
    "etcd_refusals": {"type": "boolean", "default": false,
      "description": "As in etcd, the gateway accepts any host name over TLS or without allowed_hosts, a learner is not ready, Defragment needs the capability maintain, and leases are not listed for a user who cannot read all their keys."},
    "strict_reconfig_check": {"type": "boolean", "default": false,
      "description": "Refuse MemberAdd and MemberRemove until a majority of the voters have been connected for 5 s."},
    "etcd_snapshots": {"type": "boolean",
      "description": "Use etcd's format for etcdctl snapshot save, so that etcdutl can read the file. Default: on with etcd_rules, unless that format loses data."},
    "open_member_list": {"type": "boolean", "default": false,
      "description": "Serve etcd's MemberList without a user while auth is on, unless it is linearizable. Patroni 3.0.2 needs this."},
    "lease_refusals_in_body": {"type": "boolean", "default": false,
      "description": "The JSON gateway refuses a lease keep-alive without a valid token with status 200 and the error in the body. Patroni 3.0.2 then logs in again."}
  }
})json";

namespace {

const char* snapshot_download(sdk::Options* given, bool etcd_rules) {
  if (!given->boolean("etcd_snapshots", etcd_rules)) return "snapshot-for-etcd";
  const bool is_explicit = given->boolean("etcd_snapshots", false);
  return is_explicit ? "etcd-database" : "etcd-database-or-snapshot";
}

}  // namespace

Options parse_options(const kvs_slice& config_json, const kvs_limits& limits) {
  sdk::Options given(config_json, kOptionsSchema);
  Options options;
  net::read_server_options(&given, &options);
  options.emulated_version = given.text("emulated_version");
  options.progress_notify_ms = given.number("progress_notify_ms");
  options.default_read = api::parse_default_read(&given);
  options.max_request_bytes = given.number("max_request_bytes");
  options.max_txn_operations = given.number("max_txn_operations", limits.txn_operations_max);
  options.max_memory_bytes = given.number("max_memory_bytes");
  options.max_streams_per_connection = given.number("max_streams_per_connection");
  options.open_member_list = given.boolean("open_member_list", false);
  options.lease_refusals_in_body = given.boolean("lease_refusals_in_body", false);
  options.monitoring_only = given.boolean("monitoring_only", false);
  options.etcd_rules = given.boolean("etcd_rules", false);
  options.etcd_metrics = given.boolean("etcd_metrics", false);
  options.etcd_refusals = given.boolean("etcd_refusals", false);
  options.etcd_snapshot = snapshot_download(&given, options.etcd_rules);
  options.strict_reconfig_check = given.boolean("strict_reconfig_check", false);
  options.is_plain = given.boolean("plain", false);
  for (const std::string& text : given.strings("other_addresses"))
    options.other_addresses.push_back(net::parse_listen_address(text));
  for (const std::string& text : given.strings("plain_addresses"))
    options.other_addresses.emplace_back(net::parse_listen_address(text)).is_plain = true;
  given.reject_unknown();
  return options;
}

}  // namespace kvstore::grpc
