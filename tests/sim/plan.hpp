// The parameters of a run, derived from its seed.
#pragma once

#include <cstdint>
#include <string>

#include "support/sim/sim_cluster.hpp"

namespace kvstore::sim {

struct Plan {
  uint64_t voters = 3;   // initial count
  uint64_t steps = 100;  // faults are injected between steps
  uint64_t step_max_us = 150 * kMs;
  uint64_t clients = 4;
  uint64_t client_pause_us = 100 * kMs;
  uint64_t value_bytes_max = 0;  // largest value; 0: all are tiny
  uint64_t lease_clients = 0;
  bool range_writes = false;
  uint64_t upload_idle_ms = 600'000;  // the same on every node
  bool forgets_requests = false;      // few responses are kept, so clients send revisions
  // The fault families enabled in this run. Every run has some.
  bool crashes = false;
  bool power_cuts = false;
  bool partitions = false;
  bool pauses = false;
  bool disks = false;
  bool clocks = false;
  bool membership = false;
  bool leases = false;           // with clock drift within the lease bound
  bool upgrades = false;         // all nodes begin with an older version
  bool losses = false;           // disk losses; excludes membership faults, see Nemesis
  bool overdue_lease = false;    // see renew_overdue_lease()
  bool foreign_renewal = false;  // see renew_without_checkpoints()
  bool round_trips = false;      // leadership moves away and back during disk faults
  bool quotas = false;
  bool alarms = false;
  NetworkFaults network;
  DiskFaults disk;

  // Draws a random plan and configures the cluster's nodes without starting them.
  static Plan draw(SimCluster* cluster, uint64_t seed);
  // The same for run_revocation(), which chooses its own faults.
  static Plan draw_revocation(SimCluster* cluster);
  std::string describe() const;
};

}  // namespace kvstore::sim
