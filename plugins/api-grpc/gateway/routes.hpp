// The paths of etcd's JSON gateway.
#pragma once

#include <string_view>

#include "rpc/router.hpp"

namespace kvstore::grpc::gateway {

// Returns the method for a path such as "/v3/kv/put", or null.
const Method* find_route(const Router& router, std::string_view path);

}  // namespace kvstore::grpc::gateway
