// `mirror run`: keeps one of two clusters a copy of the other.
#pragma once

#include <functional>
#include <string>

#include "mirror/monitor.hpp"
#include "mirror/side.hpp"

namespace kvstore::mirror {

struct RunOptions {
  SideOptions from, to;  // after a switch or a rejoin, the mirror runs in the other direction
  kv::Strings prefixes;
  bool force = false;                  // the first attempt may replace other data on `to`
  std::string metrics_address;         // empty: none
  bool allows_open_raft_port = false;  // a new copy may turn auth on despite it
  bool allows_open_standby = false;  // one with its own rules may have auth off, unlike its source
};

// Runs until `must_stop` returns true, or until an error that repeating cannot fix.
Failure run_mirror(const RunOptions& options, const Log& log,
                   const std::function<bool()>& must_stop);

}  // namespace kvstore::mirror
