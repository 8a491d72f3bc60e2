// Raises the revision during the run, as an operator does when one cluster replaces another:
// afterwards no node accepts an older revision.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "sim/checker.hpp"
#include "sim/faults.hpp"

namespace kvstore::sim {

class RevisionBumps {
 public:
  RevisionBumps(SimCluster* cluster, Checker* checker, Coverage* coverage)
      : cluster_(cluster), checker_(checker), coverage_(coverage) {}

  // Occasionally sends a bump or a compaction to a running node, and checks earlier responses.
  void act();

 private:
  SimCluster* cluster_;
  Checker* checker_;
  Coverage* coverage_;
  std::vector<std::pair<uint64_t, ControlCallPtr>> calls_;  // with the requested revision
  uint64_t reached_ = 0;                                    // the highest acknowledged revision
};

}  // namespace kvstore::sim
