// Saves one stopped replica as a snapshot file, with all that its stores can still deliver.
#pragma once

#include <string>
#include <vector>

#include "runtime/disk/keyring_file.hpp"
#include "runtime/options.hpp"

namespace kvstore::node::runtime {

struct SalvagedReplica {
  ReplicaOptions options;  // the files in its folder are changed
  wire::ClusterId cluster;
  raft::NodeId id;
  std::string node_name;
  std::string scratch;                      // a folder, for a second state if that is needed
  const ReplicaOptions* journal = nullptr;  // the options of the node, if the log needs its journal
};

struct Losses {
  std::vector<std::string> descriptions;
  bool is_serious = false;  // more than history may be missing
};

// Writes the file durably.  It is encrypted if there is a `key`.
Result<Losses> salvage_replica(const SalvagedReplica& replica, const KeyringFile& keys,
                               const seal::KeyPtr& key, const std::string& file);

}  // namespace kvstore::node::runtime
