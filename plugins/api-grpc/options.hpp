// The plugin's options.  The schema in options.cpp has their defaults, ranges and meanings.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include <kvstore/abi/api.h>

namespace kvstore::grpc {

struct Options {
  std::string name;  // of this instance in `apis`
  std::string node_name;
  std::string emulated_version;
  uint64_t progress_notify_ms = 0;

  uint64_t max_request_bytes = 0;
  uint64_t max_txn_operations = 0;
  uint64_t max_memory_bytes = 0;

  uint64_t event_loops = 0;  // 0: depends on the number of cores
  uint64_t work_threads = 0;
  uint64_t max_connections = 0;
  uint64_t max_connections_per_address = 0;  // 0: no limit
  uint64_t max_streams_per_connection = 0;
  uint64_t max_header_bytes = 0;
  uint64_t header_timeout_ms = 0;
  uint64_t body_timeout_ms = 0;
  uint64_t send_timeout_ms = 0;
  uint64_t min_bytes_per_second = 0;

  // These three apply only to HTTP/1.1.
  uint64_t keep_alive_timeout_ms = 0;
  std::vector<std::string> allowed_origins;
  std::vector<std::string> allowed_hosts;

  bool open_member_list = false;
  bool lease_refusals_in_body = false;

  // As in etcd, a request slightly over the limit still reaches its handler, which rejects it.
  uint64_t message_bytes_max() const { return max_request_bytes + (512 << 10); }
};

// Throws sdk::Error(KVS_E_INVALID) naming the option.
Options parse_options(const kvs_api_options& api);

// JSON Schema of the options object.
extern const char kOptionsSchema[];

}  // namespace kvstore::grpc
