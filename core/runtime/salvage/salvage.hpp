// --salvage: saves a snapshot of a stopped node, and leaves its data directory unchanged.
#pragma once

#include "base/function_ref.hpp"
#include "host/command_line.hpp"
#include "runtime/options.hpp"

namespace kvstore::host {

// Runs an isolated node on a temporary copy of the directory, beside the file.  The snapshot
// includes the whole log, and is encrypted with the node's master key if it has one.
//
// Unless the request names a keyspace, the file has `default`, and FILE.NAME each other keyspace of
// the node.  One that fails is named in the error, and does not stop the others.
Status salvage(const node::runtime::ProcessOptions& options, const SalvageRequest& request,
               FunctionRef<void(const std::string& file)> on_saved);

}  // namespace kvstore::host
