// The version and the plugins of a node, as the cluster status shows them.
#pragma once

#include <string>

#include "runtime/server.hpp"

namespace kvstore::node::runtime {

std::string node_info_json(const ServerOptions& options);

}  // namespace kvstore::node::runtime
