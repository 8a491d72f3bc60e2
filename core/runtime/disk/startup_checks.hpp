// Checks that a data directory fits the node that is starting. Each error names the remedy.
#pragma once

#include <string>

#include "data_dir/identity_file.hpp"
#include "plugin/log_store.hpp"
#include "plugin/state_store.hpp"
#include "runtime/options.hpp"

namespace kvstore::node::runtime {

// Adds the role and the id of a plugin to its error.
Status with_role(const char* role, const PluginUse& plugin, const Status& status);

// INVALID if the directory belongs to another node than `name`.  INCOMPATIBLE if other storage
// plugins wrote it, or if its cluster has a higher feature level than this version supports.
Status check_identity(const ReplicaOptions& options, const std::string& name,
                      const IdentityFile& known);

// Returns the error for stores without node.json.
Status lacks_identity(const std::string& data_dir);

// For a directory without node.json. INVALID if a store contains data.
Status check_stores_are_new(const std::string& data_dir, const plugin::LogStore& log_store,
                            plugin::StateStore* state_store);

}  // namespace kvstore::node::runtime
