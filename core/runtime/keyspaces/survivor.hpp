// Reads the surviving replica from which a keyspace is recovered.
#pragma once

#include <functional>

#include "runtime/keyspaces/hosted_replica.hpp"
#include "runtime/stores/replica_files.hpp"

namespace kvstore::node::runtime {

struct Survivor {
  const Keyspace& predecessor;
  raft::NodeId id;
  ReplicaOptions options;
  Identity node;  // of the process
};

// Starts the replica without peers or clients, applies its whole log as a salvage does, and lends
// its state to `use`.  Its stores must be closed before, and are closed afterwards.  A failure of
// its stores is returned, and does not stop the process.
Status read_survivor(const Survivor& survivor, const Replica::Process& process,
                     const KeyringFile& keys, const RestoreCheck& may_continue,
                     const std::function<Status(const SnapshotSource&)>& use);

// Returns the end of a log that is closed, without the writes that only the journal has.
Result<raft::LogId> read_log_end(const ReplicaOptions& options, const KeyringFile& keys);

// For a salvage: swaps each keyspace with its predecessor, unless this node has completed the copy.
// The survivors then serve, and no folder is deleted.  Returns true if the catalog has such a pair,
// so that no newer one may replace it.
bool prefer_survivors(ReplicaFiles* files);

}  // namespace kvstore::node::runtime
