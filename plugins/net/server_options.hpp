// Interprets the options that all servers have.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include <kvstore/sdk/text/host_port.hpp>

namespace kvstore::net {

// Parses "host:port", "[v6]:port" or ":port" (all addresses). Throws sdk::Error(KVS_E_INVALID).
sdk::HostPort parse_listen_address(const std::string& text);

// Returns `event_loops`, or the default for this machine if it is 0.
size_t loop_count(uint64_t event_loops);

// Check one entry of allowed_origins or allowed_hosts. They throw sdk::Error(KVS_E_INVALID).
void check_origin(const std::string& origin);
void check_host(const std::string& host);

}  // namespace kvstore::net
