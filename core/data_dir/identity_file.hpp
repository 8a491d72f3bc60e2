// The file node.json: the identity of a data directory. It is written as the last step of the first
// start, and replaced when the node joins a cluster or the feature level rises.
#pragma once

#include <optional>
#include <string>

#include "base/status.hpp"
#include "node/identity.hpp"
#include "data_dir/durable_file.hpp"

namespace kvstore::node::runtime {

struct IdentityFile {
  static constexpr uint32_t kFormat = 1;
  // The format if `sealed` is set, so that versions without encryption refuse the directory.
  static constexpr uint32_t kSealedFormat = 2;

  wire::ClusterId cluster{};
  raft::NodeId id;
  std::string name;
  std::string log_plugin;  // plugin ids; prevent opening the directory with another engine
  std::string state_plugin;
  bool sealed = false;  // the log and the state are encrypted
  // Fingerprint of the snapshot file from which this directory was restored.
  std::optional<uint32_t> restored_file;
  // The cluster has at least this feature level; 0: unknown. The state has it too, but an engine
  // changes its files when it is opened.
  uint32_t feature_level = 0;
  bool removed = false;  // from the cluster; the log may lack that entry
  // The file `keyspaces` exists.  Without it, the node could create a lost replica again.
  bool has_hosted = false;
  // These three require kv::kRepairLevel.  See ../repair/README.md.
  uint64_t damage_time_ms = 0;  // the Unix time at which damage was last found; 0: never
  raft::NodeId former_id;       // set while `default` is being repaired
  bool lacks_stores = false;    // the log and the state may still be those of `former_id`
};

// Returns nullopt if the file does not exist. CORRUPT, naming the file, if it cannot be parsed.
Result<std::optional<IdentityFile>> read_identity(const std::string& data_dir);

// Atomic and durable: temporary file, fsync, rename, fsync of the directory.
Status write_identity(const std::string& data_dir, const IdentityFile& identity);

// A fresh random 63-bit id, never 0.
raft::NodeId make_node_id();
wire::ClusterId make_cluster_id();

// Creates the directory if necessary, and holds its lock file for the lifetime of the object.
class DataDirLock {
 public:
  // Fails like io_error() if the directory cannot be created or written; BUSY if another process
  // holds the lock; INVALID if its content was only partly set aside.
  static Result<DataDirLock> acquire(const std::string& data_dir);

 private:
  File file_;
};

}  // namespace kvstore::node::runtime
