// Translates etcd's URLs, its initial cluster and its flags for TLS.
#pragma once

#include <string>

#include "host/etcd/translation.hpp"

namespace kvstore::host::etcd {

// `is_restart`: the data directory belongs to a cluster, so --initial-cluster may be out of date.
void translate_peers(const std::string& name, bool is_restart, Translation* t);

// Appends the entries for clients and for metrics to `apis`.  The first gets `options`.
void translate_clients(const Json& options, Json* apis, Translation* t);

}  // namespace kvstore::host::etcd
