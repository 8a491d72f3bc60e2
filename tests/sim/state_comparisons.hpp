// Asks members to compare their states during the run, as an operator does with `GET
// /api/v1/admin/hash`: the response must never be that they differ.
#pragma once

#include <vector>

#include "sim/checker.hpp"
#include "sim/faults.hpp"

namespace kvstore::sim {

class StateComparisons {
 public:
  StateComparisons(SimCluster* cluster, Checker* checker, Coverage* coverage)
      : cluster_(cluster), checker_(checker), coverage_(coverage) {}

  // Occasionally requests a comparison from a running node.
  void act();
  // Without faults every member answers.
  void require_agreement();

 private:
  void check_comparison(const ControlCall& call);

  SimCluster* cluster_;
  Checker* checker_;
  Coverage* coverage_;
  std::vector<ControlCallPtr> calls_;
};

}  // namespace kvstore::sim
