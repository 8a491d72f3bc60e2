// Targeted faults against the leader lease, which rarely occur by chance. The leader is paused with
// responses in flight, or is cut off from its transfer target.
#pragma once

#include "sim/checker.hpp"
#include "sim/faults.hpp"

namespace kvstore::sim {

class LeaseAttacks {
 public:
  LeaseAttacks(SimCluster* cluster, Coverage* coverage) : cluster_(cluster), coverage_(coverage) {}

  // Occasionally runs one complete attack while clients work.
  void act();

 private:
  void pause_with_answers_on_the_way(size_t leader);
  void hand_over_and_cut(size_t leader);
  size_t other_than(size_t leader);

  SimCluster* cluster_;
  Coverage* coverage_;
};

}  // namespace kvstore::sim
