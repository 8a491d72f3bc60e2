// Tells --check-config whether a start would refuse the data directory.
#pragma once

#include "base/status.hpp"
#include "runtime/options.hpp"

namespace kvstore::host {

// Makes the checks of a start that need neither the lock nor a store.  Changes no file, so the node
// may be running.
Status check_data_dir(const node::runtime::ProcessOptions& options);

}  // namespace kvstore::host
