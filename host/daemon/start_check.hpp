// Tells --check-config what a start would make of the data directory.
#pragma once

#include <string>
#include <vector>

#include "base/status.hpp"
#include "runtime/options.hpp"

namespace kvstore::host {

// Makes the checks of a start that need neither the lock nor a store.  Changes no file, so the node
// may be running.
Status check_data_dir(const node::runtime::ProcessOptions& options);

// Returns the steps of CHANGELOG.md that the backup jobs and mirrors of this directory's cluster
// need, until its upgrade has ended.  They run elsewhere, so the node cannot check them.
std::vector<std::string> upgrade_steps(const std::string& data_dir);

}  // namespace kvstore::host
