// The file node.json: the identity of a data directory. It is written as the last step of the first
// start, and replaced when the node joins a cluster or the feature level rises.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/status.hpp"
#include "data_dir/durable_file.hpp"
#include "raft/types.hpp"
#include "wire/handshake.hpp"

namespace kvstore {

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
  // No other node has a replica of `default`, so none could repair it.  Version 0.3 did not tell.
  std::optional<bool> is_alone;
  std::vector<std::string> original_addresses;  // see node::Identity
  // These three require kv::kRepairLevel.  See ../runtime/repair/README.md.
  uint64_t damage_time_ms = 0;  // the Unix time at which `default` was last replaced; 0: never
  raft::NodeId former_id;       // set while `default` is being repaired
  bool lacks_stores = false;    // the log and the state may still be those of `former_id`
};

// Returns nullopt if the file does not exist. CORRUPT, naming the file, if it cannot be parsed.
Result<std::optional<IdentityFile>> read_identity(const std::string& data_dir);

// Atomic and durable: temporary file, fsync, rename, fsync of the directory.
Status write_identity(const std::string& data_dir, const IdentityFile& identity);

// Returns false if the text is not JSON, or fails its checksum.  Version 0.3 wrote none.
bool is_intact_identity(const std::string& text);

// A fresh random 63-bit id, never 0.
raft::NodeId make_node_id();
wire::ClusterId make_cluster_id();

// Creates the directory if necessary, and holds its lock file for the lifetime of the object.
class DataDirLock {
 public:
  // Fails like io_error() if the directory cannot be created or written; BUSY if another process
  // holds the lock; INVALID if its content was only partly set aside.
  static Result<DataDirLock> acquire(const std::string& data_dir);

  // Locks a new file, after the old one was deleted.
  Status renew(const std::string& data_dir);
  // Returns false if the directory itself was deleted, moved or unmounted.
  bool is_in_place(const std::string& data_dir) const { return is_same_file(folder_, data_dir); }

 private:
  sdk::Fd folder_, file_;
};

}  // namespace kvstore
