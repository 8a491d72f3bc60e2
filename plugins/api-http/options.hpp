// The plugin's options: defaults, ranges, JSON schema.
#pragma once

#include <cstdint>
#include <string>

#include <kvstore/sdk/requests.hpp>

#include "net/event_loop.hpp"
#include "net/server_options.hpp"

namespace kvstore::http {

using net::kNsPerMs;

// Every member is documented in the schema (options.cpp) and in docs/reference/plugin-options.md.
struct Config : net::ServerOptions {
  uint64_t threads;
  uint64_t max_data_requests;
  uint64_t max_waiting_requests;
  uint64_t max_watches;
  uint64_t max_body_bytes;
  uint64_t max_key_bytes;
  uint64_t max_value_bytes;
  uint64_t max_list_items;
  uint64_t max_txn_operations;
  uint64_t max_batch_operations;
  uint64_t request_timeout_ms;  // 0: the engine's default
  uint64_t watch_heartbeat_ms;
  kvs_read_options default_read;
  bool ui;
  std::string ui_dir;  // empty: the embedded files
};

// Throws sdk::Error(KVS_E_INVALID) naming the option.
Config parse_config(const kvs_slice& config_json, const kvs_limits& limits = sdk::kDefaultLimits);

// JSON Schema of the options object.
extern const char kConfigSchema[];

}  // namespace kvstore::http
