// Sets, changes and removes small quotas on the clients' keys. On every node, the recorded usage
// must equal the stored keys, and must not grow while it is above its quota.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/checker.hpp"

namespace kvstore::sim {

class Quotas {
 public:
  Quotas(SimCluster* cluster, Checker* checker) : cluster_(cluster), checker_(checker) {}

  // Checks the running nodes, and occasionally changes a quota.
  void act();
  // Removes all quotas, so that the clients can finish. Returns false on timeout.
  bool remove_all(uint64_t limit_us);

 private:
  void check(SimNode& node);

  SimCluster* cluster_;
  Checker* checker_;
  std::vector<ControlCallPtr> calls_;
  struct Seen {
    uint64_t index = 0;
    kv::Namespace space;
  };
  std::map<std::string, Seen> newest_;  // by prefix, on any node
};

}  // namespace kvstore::sim
