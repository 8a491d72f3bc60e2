// State shared by the connections of one command to etcd.  It outlasts a failed attempt.
#pragma once

#include <optional>

#include "mirror/etcd_history.hpp"
#include "mirror/etcd_renewals.hpp"
#include "mirror/etcd_rules.hpp"
#include "mirror/kept_state.hpp"
#include "mirror/monitor.hpp"

namespace kvstore::mirror {

// One thread at a time uses it.
struct EtcdContext {
  Log log = [](const std::string&) {};
  KeepOptions keep;
  bool allows_open_standby = false;  // see RunOptions
  bool forces_switch = false;        // the operator vouches for leases that are not judged

  std::optional<EtcdRules> rules;  // of the latest snapshot
  EtcdMark base;                   // of the latest base
  EtcdRenewals renewals;           // after the move
  bool has_alarm = false;          // etcd may refuse writes because of a mirror
  std::string last_warning;

  // Logs the text, unless the previous warning said the same.
  void warn(const std::string& text) {
    if (std::exchange(last_warning, text) != text) log("warning: " + text);
  }
};

}  // namespace kvstore::mirror
