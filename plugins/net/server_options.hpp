// Interprets the options that all servers have.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include <kvstore/sdk/options.hpp>

#include "net/listen_address.hpp"

namespace kvstore::net {

// The schema of each plugin has their defaults, ranges and meanings.
struct ServerOptions {
  uint64_t event_loops = 0;  // 0: depends on the number of cores
  uint64_t work_threads = 0;
  uint64_t max_connections = 0;
  uint64_t max_connections_per_address = 0;  // 0: no limit
  uint64_t max_memory_bytes = UINT64_MAX;    // not an option of every plugin
  uint64_t max_header_bytes = 0;
  uint64_t header_timeout_ms = 0;
  uint64_t body_timeout_ms = 0;
  uint64_t send_timeout_ms = 0;
  uint64_t min_bytes_per_second = 0;

  // Not options of every plugin.
  bool is_plain = false;  // of the main address; see ListenAddress
  std::vector<ListenAddress> other_addresses;

  // These three apply only to HTTP/1.1.
  uint64_t keep_alive_timeout_ms = 0;
  std::vector<std::string> allowed_origins;
  std::vector<std::string> allowed_hosts;
};

// Reads the options that every plugin has. `options` must have a schema.
void read_server_options(sdk::Options* options, ServerOptions* out);

// Returns `event_loops`, or the default for this machine if it is 0.
size_t loop_count(uint64_t event_loops);

}  // namespace kvstore::net
