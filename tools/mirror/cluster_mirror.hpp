// `mirror run`: keeps one of two clusters a copy of the other, with all its keyspaces.
#pragma once

#include <functional>
#include <string>

#include "mirror/runner.hpp"

namespace kvstore::mirror {

// Runs until `must_stop` returns true, or until `default` or the selected keyspace has an error
// that repeating cannot fix.  An empty `metrics_address` serves no metrics.
Failure run_mirror(const RunOptions& options, const std::string& metrics_address, const Log& log,
                   const std::function<bool()>& must_stop);

}  // namespace kvstore::mirror
