// One simulated run: start a cluster and clients, inject faults, heal, and check the result.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "sim/faults.hpp"
#include "support/sim/sim_node.hpp"

namespace kvstore::sim {

struct RunOptions {
  uint64_t seed = 1;
  StorageBug bug = StorageBug::kNone;
  // Receives each line of the trace. If unset, tracing is off.
  std::function<void(const std::string&)> trace;
};

struct RunResult {
  std::string invariant;  // the violated invariant; empty on success
  std::string what;
  std::string plan;
  Coverage coverage;
  uint64_t operations = 0;
  uint64_t acknowledged = 0;
  uint64_t unknown = 0;
  uint64_t virtual_us = 0;

  bool good() const { return invariant.empty(); }
};

// Every fourth seed is a run of run_formation.
RunResult run(const RunOptions& options);
// Simulates only cluster formation.
RunResult run_formation(const RunOptions& options);
// Simulates changes of the access rules under load (revocation/README.md).
RunResult run_revocation(const RunOptions& options);
// Simulates several Raft groups on the same nodes, and changes of their catalog.
RunResult run_keyspaces(const RunOptions& options);
// Simulates cluster users in several keyspaces.
RunResult run_identity(const RunOptions& options);
// Simulates damaged replicas and lost quorums.
RunResult run_repair(const RunOptions& options);
// Simulates a primary and its standby, and changes of their roles (mirror/README.md).
RunResult run_mirror(const RunOptions& options);
// Simulates switches, promotions and restores among up to four sites (mirror/README.md).
RunResult run_lineage(const RunOptions& options);

}  // namespace kvstore::sim
