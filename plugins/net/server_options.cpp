#include "net/server_options.hpp"

#include <algorithm>
#include <thread>

namespace kvstore::net {

void read_server_options(sdk::Options* options, ServerOptions* out) {
  out->event_loops = options->number("event_loops");
  out->work_threads = options->number("work_threads");
  out->max_connections = options->number("max_connections");
  out->max_connections_per_address = options->number("max_connections_per_address");
  out->max_header_bytes = options->number("max_header_bytes");
  out->header_timeout_ms = options->number("header_timeout_ms");
  out->body_timeout_ms = options->number("body_timeout_ms");
  out->send_timeout_ms = options->number("send_timeout_ms");
  out->min_bytes_per_second = options->number("min_bytes_per_second");
  out->keep_alive_timeout_ms = options->number("keep_alive_timeout_ms");
  out->allowed_origins = options->strings("allowed_origins");
  out->allowed_hosts = options->strings("allowed_hosts");
}

size_t loop_count(uint64_t event_loops) {
  constexpr size_t kDefaultMax = 4;
  if (event_loops != 0) return event_loops;
  return std::clamp<size_t>(std::thread::hardware_concurrency() / 2, 1, kDefaultMax);
}

}  // namespace kvstore::net
