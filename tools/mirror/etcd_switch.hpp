// The planned switch from etcd, and the alarm that then makes etcd refuse writes.
#pragma once

#include <chrono>

#include "mirror/monitor.hpp"
#include "mirror/side.hpp"

namespace kvstore::mirror {

// Applies an event that is not in the feed, while a running mirror may move the position.
Failure apply_event(Side& standby, const kv::SystemEvent& event);

// Waits up to `patience` for etcd's writers and lease holders to stop, compares both sides, raises
// the alarm, and promotes `to`.  A holder counts as stopped once its lease would have expired.
Failure switch_etcd(Side& from, Side& to, std::chrono::milliseconds patience, const Log& log);

// For a switch that has promoted `to`.  Succeeds if etcd refuses writes, and has none that `to`
// lacks.
Failure finish_etcd_switch(Side& from, const Side& to);

// Call it repeatedly once `primary` has taken over.  Raises the alarm after a failover, and logs a
// warning if a client still renews a lease in etcd.  Returns a line about etcd's state.
client::Result<std::string> fence_etcd(Side& former, const Side& primary);

}  // namespace kvstore::mirror
