// Tells --check-config what a start would make of the data directory.
#pragma once

#include <string>
#include <vector>

#include "base/status.hpp"
#include "host/config.hpp"
#include "runtime/options.hpp"

namespace kvstore::host {

inline constexpr const char* kStartWillFail = "a start will fail: ";

// Makes the checks of a start that need neither the lock nor a store.  Changes no file, so the node
// may be running.
Status check_data_dir(const node::runtime::ProcessOptions& options);
// If the data directory is on this machine, checks that the node has its addresses here, and may
// write its log and its audit file.
Status check_machine(const Config& config);
// Fails if `next` would start without the data of this running node, or on a port that is taken.
Status check_changes(const Config& running, const Config& next);

// Returns the steps of CHANGELOG.md that the backup jobs and mirrors of this directory's cluster
// need, until its upgrade has ended.  They run elsewhere, so the node cannot check them.
std::vector<std::string> upgrade_steps(const std::string& data_dir);

}  // namespace kvstore::host
