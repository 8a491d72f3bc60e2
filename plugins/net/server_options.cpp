#include "net/server_options.hpp"

#include <algorithm>
#include <thread>

#include <kvstore/sdk/guard.hpp>

namespace kvstore::net {
namespace {

void check_origin(const std::string& origin) {
  const size_t slashes = origin.find("://");
  const std::string scheme = origin.substr(0, slashes);
  if ((scheme == "http" || scheme == "https") && slashes + 3 < origin.size() &&
      origin.find('/', slashes + 3) == std::string::npos) {
    return;
  }
  throw sdk::Error(KVS_E_INVALID, "/allowed_origins: \"" + origin +
                                      "\" must be scheme://host or scheme://host:port, without a "
                                      "path, such as https://console.example.com");
}

void check_host(const std::string& host) {
  if (!host.empty() && host.find_first_of("/:") == std::string::npos) return;
  throw sdk::Error(KVS_E_INVALID, "/allowed_hosts: \"" + host +
                                      "\" must be a name without a port, such as kv.example.com");
}

}  // namespace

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
  for (const std::string& origin : out->allowed_origins) check_origin(origin);
  out->allowed_hosts = options->strings("allowed_hosts");
  for (const std::string& host : out->allowed_hosts) check_host(host);
}

size_t loop_count(uint64_t event_loops) {
  constexpr size_t kDefaultMax = 4;
  if (event_loops != 0) return event_loops;
  return std::clamp<size_t>(std::thread::hardware_concurrency() / 2, 1, kDefaultMax);
}

}  // namespace kvstore::net
