// --salvage: saves snapshots of a stopped node, with all that can be read.  No server runs.
#pragma once

#include <functional>
#include <string>

#include "runtime/options.hpp"
#include "runtime/salvage/request.hpp"

namespace kvstore::node::runtime {

struct SalvageReport {
  std::function<void(const std::string& file)> on_saved;
  // Describes something that a file lacks.  It follows on_saved().
  std::function<void(const std::string& keyspace, const std::string& what)> on_lost;
};

// Unless the request names a keyspace, the file has `default`, and FILE.NAME each other keyspace of
// the node.  Each includes the whole log, and is encrypted with the node's master key if it has
// one.  A keyspace that fails, or loses more than history, is named in the error, and does not
// stop the others.
//
// It works on one temporary copy at a time, beside the file, and leaves the directory unchanged.
// In place, it marks the directory instead, which can then never rejoin its cluster.
Status salvage(const ProcessOptions& options, const SalvageRequest& request,
               const SalvageReport& report);

}  // namespace kvstore::node::runtime
