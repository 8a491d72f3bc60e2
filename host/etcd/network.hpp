// Translates etcd's URLs, its initial cluster and its flags for TLS.
#pragma once

#include <optional>
#include <string>

#include "host/etcd/translation.hpp"

namespace kvstore::host::etcd {

// Also sets the name of the node.  `stored_name` is present if the data directory belongs to a
// cluster, so that --name and --initial-cluster may be out of date.
void translate_peers(const std::optional<std::string>& stored_name, Translation* t);

// Appends the entries for clients and for metrics to `apis`.  The first gets `options`.
void translate_clients(const Json& options, Json* apis, Translation* t);

}  // namespace kvstore::host::etcd
