#include "net/server_options.hpp"

#include <algorithm>
#include <thread>

#include <kvstore/sdk/guard.hpp>

namespace kvstore::net {

sdk::HostPort parse_listen_address(const std::string& text) {
  std::string error;
  const auto address =
      sdk::parse_host_port(text.starts_with(':') ? "0.0.0.0" + text : text, &error);
  if (!address) throw sdk::Error(KVS_E_INVALID, "listen address \"" + text + "\": " + error);
  return *address;
}

size_t loop_count(uint64_t event_loops) {
  constexpr size_t kDefaultMax = 4;
  if (event_loops != 0) return event_loops;
  return std::clamp<size_t>(std::thread::hardware_concurrency() / 2, 1, kDefaultMax);
}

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

}  // namespace kvstore::net
