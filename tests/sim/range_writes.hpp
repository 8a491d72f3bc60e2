// Bursts of range transactions, mixed with expiring keys. Their results must not depend on how a
// node groups log entries; deterministic_state compares them across nodes.
#pragma once

#include "sim/faults.hpp"
#include "support/sim/sim_cluster.hpp"

namespace kvstore::sim {

class RangeWrites {
 public:
  RangeWrites(SimCluster* cluster, Coverage* coverage) : cluster_(cluster), coverage_(coverage) {}

  // Sends occasional bursts until finish().
  void start();
  void finish() { finishing_ = true; }
  bool idle() const { return open_ == 0; }

 private:
  kv::Txn draw();
  void send(size_t node);

  SimCluster* cluster_;
  Coverage* coverage_;
  bool finishing_ = false;
  size_t open_ = 0;
  uint64_t sent_ = 0;
};

}  // namespace kvstore::sim
