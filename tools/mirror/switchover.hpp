// `mirror switch`: makes a standby the primary without losing a write.
#pragma once

#include <chrono>

#include "mirror/monitor.hpp"
#include "mirror/site.hpp"

namespace kvstore::mirror {

// Continues wherever an earlier call was interrupted, and needs no running mirror.  It waits up to
// `patience` for a mirror to copy new keyspaces, or for the clients of etcd to stop, which do not
// follow a switch.
Failure switch_over(Sites& sites, std::chrono::milliseconds patience, const Log& log);

}  // namespace kvstore::mirror
