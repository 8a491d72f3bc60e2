// `mirror switch`: makes a standby the primary without losing a write.
#pragma once

#include <chrono>

#include "mirror/monitor.hpp"
#include "mirror/side.hpp"

namespace kvstore::mirror {

// Continues wherever an earlier call was interrupted, and needs no running mirror.  The clients of
// etcd do not follow a switch, so it waits up to `patience` for them to stop.
Failure switch_over(Side& from, Side& to, std::chrono::milliseconds patience, const Log& log);

}  // namespace kvstore::mirror
