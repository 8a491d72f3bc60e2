// The files of a node whose replica of `default` is replaced.  README.md describes the steps.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "data_dir/identity_file.hpp"
#include "runtime/disk/copy_space.hpp"
#include "runtime/options.hpp"

namespace kvstore::node::runtime {

// What a server remembers of damage through its restarts.
struct RepairAttempts {
  uint32_t failures = 0;   // of the replica of `default`, in a row
  bool stands_in = false;  // the next start does not try its files
  bool postpones_conversion = false;
  bool has_failed_conversion = false;
};

// Returns why the stores of `default` must not be replaced at this Unix time, or OK.
Status check_can_replace(const std::string& data_dir, const IdentityFile& node, uint64_t time_ms,
                         const CopySpace& space);

// An empty node that runs in a scratch folder until the cluster has replaced the damaged member.
struct StandIn {
  std::string data_dir;  // of the damaged node
  IdentityFile damaged;
  raft::NodeId id;
  bool is_final;  // the damaged files are never tried again

  // Step 2.  If the directory asks for a repair, turns `options` into those of the stand-in.
  // Unless the damage is final, that also needs `is_due`.
  static Result<std::optional<StandIn>> prepare(ProcessOptions* options, bool is_due);
  // Step 3: the leader has made it a member.
  Status commit(const wire::ClusterId& cluster, uint64_t time_ms) const;
};

// Step 4, if it is due.  Also deletes the remains of a stand-in.
Status set_damaged_stores_aside(const std::string& data_dir);
// Makes an empty node announce the member that it replaces, and never create a cluster.
void announce_repair(raft::NodeId former, const wire::ClusterId& cluster,
                     const std::string& problem, ClusterOptions* options);
// Step 6.  Deletes the old stores if they are those of `cluster`, and otherwise keeps them.
Status dispose_of_damaged_stores(const std::string& data_dir, const wire::ClusterId& cluster);

}  // namespace kvstore::node::runtime
