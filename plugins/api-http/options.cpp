#include "options.hpp"

#include <algorithm>
#include <filesystem>

#include <kvstore/sdk/guard.hpp>

#include "api/default_read.hpp"
#include "net/work_pool.hpp"

namespace kvstore::http {

const char kConfigSchema[] = R"json({
  "$schema": "http://json-schema.org/draft-07/schema#",
  "title": "Options of api-http",
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "event_loops": {"type": "integer", "minimum": 0, "maximum": 64, "default": 0,
      "description": "Number of event loop threads. 0 means half the cores, at least 1 and at most 4."},
    "work_threads": {"type": "integer", "minimum": 1, "maximum": 256, "default": 4,
      "description": "Initial number of threads for blocking work, such as reads. More are added when all are blocked."},
    "threads": {"type": "integer", "minimum": 8, "maximum": 16384,
      "description": "Maximum number of threads for blocking work. Capped at 256, which is also the default."},
    "max_connections": {"type": "integer", "minimum": 8, "maximum": 65536, "default": 6144,
      "x-descriptors": 1,
      "description": "Maximum number of open connections. At the limit, the longest-idle connection is closed. If none is idle, the new one receives 503."},
    "max_connections_per_address": {"type": "integer", "minimum": 0, "maximum": 65536,
      "default": 0, "description": "Maximum number of open connections per client address. 0 means no limit."},
    "max_data_requests": {"type": "integer", "minimum": 1, "maximum": 65536, "default": 4096,
      "x-memory-divisor": 262144,
      "description": "Maximum number of concurrent key-value requests. Further requests that may have to wait receive 429. Capped at 7/8 of max_connections."},
    "max_body_bytes": {"type": "integer", "minimum": 8388608, "maximum": 68719476736,
      "default": 1073741824,
      "x-memory-divisor": 16,
      "description": "Maximum total size of the key-value request and response bodies in progress. Only bodies larger than 64 KiB count. Further requests with such bodies receive 429."},
    "max_waiting_requests": {"type": "integer", "minimum": 1, "maximum": 16384, "default": 16,
      "description": "Maximum number of concurrent administrative requests. Further requests receive 429. Capped at 1/16 of max_connections."},
    "max_watches": {"type": "integer", "minimum": 1, "maximum": 65536, "default": 2048,
      "x-descriptors": 1,
      "description": "Maximum number of concurrent watches. Further watches receive 429. Watches do not count toward max_connections."},
    "max_key_bytes": {"type": "integer", "minimum": 1, "maximum": 8192,
      "description": "A lower limit for keys than limits.key_bytes_max."},
    "max_value_bytes": {"type": "integer", "minimum": 1, "maximum": 1073741824,
      "description": "A lower limit for values than limits.value_bytes_max."},
    "max_list_items": {"type": "integer", "minimum": 1, "maximum": 100000, "default": 10000,
      "description": "Largest `limit` of a list page."},
    "max_txn_operations": {"type": "integer", "minimum": 1, "maximum": 65536,
      "description": "A lower limit than limits.txn_operations_max for the compares, and for the operations per branch, of a transaction."},
    "max_batch_operations": {"type": "integer", "minimum": 1, "maximum": 10000, "default": 1000,
      "description": "Maximum number of operations in a batch."},
    "max_header_bytes": {"type": "integer", "minimum": 1024, "maximum": 65536, "default": 32768,
      "description": "Maximum total size of the request line and header fields. Larger requests receive 431."},
    "request_timeout_ms": {"type": "integer", "minimum": 0, "maximum": 86400000, "default": 0,
      "description": "Timeout for requests that do not specify one. 0 means the engine's default."},
    "header_timeout_ms": {"type": "integer", "minimum": 1, "maximum": 600000, "default": 5000,
      "description": "Time allowed from the first byte of a request to the end of its header."},
    "body_timeout_ms": {"type": "integer", "minimum": 1, "maximum": 600000, "default": 10000,
      "description": "Time allowed to receive a body, in addition to its transfer time at min_bytes_per_second. Slower requests receive 408."},
    "send_timeout_ms": {"type": "integer", "minimum": 1, "maximum": 600000, "default": 10000,
      "description": "Time allowed for the client to read a response, in addition to its transfer time at min_bytes_per_second."},
    "min_bytes_per_second": {"type": "integer", "minimum": 1, "maximum": 1073741824,
      "default": 16384,
      "description": "Minimum rate at which a client must send or read a body."},
    "keep_alive_timeout_ms": {"type": "integer", "minimum": 1, "maximum": 3600000,
      "default": 75000,
      "description": "Time after which an idle connection is closed. The default exceeds the 60 s idle timeout of common load balancers, so that they do not send requests on closed connections."},
    "watch_heartbeat_ms": {"type": "integer", "minimum": 10, "maximum": 600000, "default": 15000,
      "description": "Default interval between heartbeats on an idle watch."},
    "default_consistency": {"type": "string", "enum": ["linearizable", "lease", "stale"], "default": "linearizable",
      "description": "Consistency of the reads of keys that do not specify one."},
    "default_max_staleness": {"type": "string", "default": "",
      "description": "Maximum staleness of the reads that are stale by default, such as 5s. Empty means no limit."},
    "allowed_origins": {"type": "array", "default": [], "maxItems": 100,
      "items": {"type": "string", "pattern": "^https?://[^/]+$", "maxLength": 300},
      "description": "Origins of web pages that may use this API, such as https://console.example.com. Other origins receive 403."},
    "allowed_hosts": {"type": "array", "default": [], "maxItems": 100,
      "items": {"type": "string", "pattern": "^[^/:]+$", "maxLength": 300},
      "description": "Host names, without a port, that clients may use for this server. Other names receive 421. IP addresses and localhost are always allowed. An empty list allows all names, unless the server listens on a loopback address."},
    "ui": {"type": "boolean", "default": true, "description": "Serve the web console at /ui/."},
    "ui_dir": {"type": "string", "default": "",
      "description": "Directory from which to serve the web console instead of the embedded files, for development. Every client can read its files."}
  }
})json";

Config parse_config(const kvs_slice& config_json, const kvs_limits& limits) {
  sdk::Options options(config_json, kConfigSchema);
  Config c{};
  net::read_server_options(&options, &c);
  c.threads = options.number("threads", net::WorkPool::kThreadsMax);
  c.max_data_requests = options.number("max_data_requests");
  c.max_body_bytes = options.number("max_body_bytes");
  c.max_memory_bytes = c.max_body_bytes;
  c.max_waiting_requests = options.number("max_waiting_requests");
  c.max_watches = options.number("max_watches");
  c.max_key_bytes = options.number("max_key_bytes", limits.key_bytes_max);
  c.max_value_bytes = options.number("max_value_bytes", limits.value_bytes_max);
  c.max_list_items = options.number("max_list_items");
  c.max_txn_operations = options.number("max_txn_operations", limits.txn_operations_max);
  c.max_batch_operations = options.number("max_batch_operations");
  c.request_timeout_ms = options.number("request_timeout_ms");
  c.watch_heartbeat_ms = options.number("watch_heartbeat_ms");
  c.default_read = api::parse_default_read(&options);
  c.ui = options.boolean("ui", true);
  c.ui_dir = options.string("ui_dir", "");
  std::error_code ignored;
  if (!c.ui_dir.empty() && !std::filesystem::is_regular_file(c.ui_dir + "/index.html", ignored)) {
    throw sdk::Error(KVS_E_INVALID, "/ui_dir: '" + c.ui_dir +
                                        "' has no file index.html: use the folder "
                                        "plugins/api-http/ui of the source tree");
  }
  options.reject_unknown();
  // Data and waiting requests together must leave connections for health and metrics.
  c.max_waiting_requests =
      std::min(c.max_waiting_requests, std::max<uint64_t>(1, c.max_connections / 16));
  c.max_data_requests = std::min({c.max_data_requests, c.max_connections - c.max_connections / 8,
                                  c.max_connections - c.max_waiting_requests - 1});
  return c;
}

}  // namespace kvstore::http
