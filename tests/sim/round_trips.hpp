// Targeted faults against decisions that outlive their term. The leader loses its leadership and
// regains it while its requests wait for a disk.
#pragma once

#include "sim/checker.hpp"
#include "sim/faults.hpp"
#include "support/sim/sim_cluster.hpp"

namespace kvstore::sim {

// Occasionally runs one complete round trip while clients work.
void maybe_move_leader_and_back(SimCluster* cluster, Coverage* coverage);
// Renews a lease whose expiry has met a full disk in the leader's previous term.
void renew_overdue_lease(SimCluster* cluster, Checker* checker);

// Renews an old lease at another leader, which may take no checkpoints, and returns to the first.
void renew_without_checkpoints(SimCluster* cluster, Checker* checker);

}  // namespace kvstore::sim
