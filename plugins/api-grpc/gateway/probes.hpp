// etcd's HTTP endpoints for monitoring: /version, /health, /livez, /readyz and /metrics.
#pragma once

#include <functional>
#include <string_view>

#include "net/response_text.hpp"
#include "rpc/call.hpp"

namespace kvstore::grpc::gateway {

using Reply = net::HttpResponse;
using Probe = std::function<Task<>(Call& call, std::string_view query, Reply* reply)>;

// Returns null for an unknown path.
Probe find_probe(std::string_view path);

}  // namespace kvstore::grpc::gateway
