// Raises and clears NOSPACE alarms. No node may store a value while one is active.
#pragma once

#include <map>
#include <vector>

#include "sim/checker.hpp"

namespace kvstore::sim {

class Alarms {
 public:
  Alarms(SimCluster* cluster, Checker* checker) : cluster_(cluster), checker_(checker) {}

  // Checks the running nodes, and occasionally raises or clears an alarm.
  void act();
  // Clears all alarms, so that the clients can finish. Returns false on timeout.
  bool clear_all(uint64_t limit_us);

 private:
  void check(SimNode& node);
  ControlCallPtr send(size_t via, const char* verb, uint64_t member);

  SimCluster* cluster_;
  Checker* checker_;
  // Each has its index as the member, so a cleared alarm never comes back.
  std::vector<ControlCallPtr> raises_;
  std::map<uint64_t, uint64_t> first_revision_;  // at which a member's alarm was seen
};

}  // namespace kvstore::sim
