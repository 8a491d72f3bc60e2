// Creates the stores of a new replica: empty, with the first entry, or from a backup.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "controller/keyspaces/catalog.hpp"
#include "runtime/disk/keyring_file.hpp"
#include "runtime/options.hpp"
#include "runtime/stores/restore_file.hpp"

namespace kvstore::node::runtime {

// The backup from which a replica restores its keyspace.
struct StagedBackup {
  std::string folder;  // written by a restore command; empty if there is nothing to restore
  seal::KeyPtr key;
  // Is called often, with the disk space that the new state still needs for its writes.  An error
  // ends the restore: CANCELLED until the next start, and any other for good.
  std::function<Status(uint64_t needed_bytes)> may_continue;
  SnapshotSource survivor = nullptr;  // in a recovery, where `folder` is that of the old replica
};

// See HostingPort::create().  `options` are those of the replica.
Status create_stores(const ReplicaOptions& options, const KeyringFile& keys,
                     const Keyspace& keyspace, raft::NodeId replica, const StagedBackup& backup);

}  // namespace kvstore::node::runtime
