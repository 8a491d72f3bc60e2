// --salvage: saves a snapshot of a stopped node, and leaves its data directory unchanged.
#pragma once

#include "host/command_line.hpp"
#include "runtime/options.hpp"

namespace kvstore::host {

// Runs an isolated node on a temporary copy of the directory, beside the file.  The snapshot
// includes the whole log, and is encrypted with the node's master key if it has one.
Status salvage(node::runtime::ProcessOptions options, const SalvageRequest& request);

}  // namespace kvstore::host
