// The first catalog of a cluster that is restored with all its keyspaces.
#pragma once

#include <string>
#include <vector>

#include "base/status.hpp"
#include "node/membership.hpp"
#include "wire/handshake.hpp"

namespace kvstore::node::runtime {

// Returns the record kv::kCatalogKey, or "" without `keyspaces`.  These are the JSON objects of the
// plan (data_dir/restore_plan.hpp).  Each is placed on `voters`, and is founded by the node `self`
// from its files in `data_dir`.  CORRUPT if the plan is invalid, or if files are missing.
Result<std::string> restored_catalog(const std::vector<std::string>& keyspaces,
                                     const std::string& data_dir, const wire::ClusterId& cluster,
                                     const raft::Configuration& voters, const std::string& self);

}  // namespace kvstore::node::runtime
