// Changes the storage plugins of a data directory.  README.md describes the steps.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "runtime/clock.hpp"
#include "runtime/disk/keyring_file.hpp"
#include "runtime/keyspaces/shared_log.hpp"

namespace kvstore::node::runtime {

// Returns the options of `default` with the plugins that wrote the directory.
ReplicaOptions with_old_plugins(const ProcessOptions& options);

// Lifecycle: check(), then run(), while the directory is locked and no store is open.
// Errors: is_damaged_store() holds only if an old store is damaged.
class Conversion {
 public:
  // The arguments must outlive this object.
  Conversion(const ProcessOptions& options, const KeyringFile& keys, IdentityFile* node);

  // Makes the checks that can refuse the conversion, and changes no file.
  Status check();
  // Converts the stores of all replicas, and updates node.json and `node`.
  Status run();

 private:
  Status find_replicas();
  Status check_stores() const;
  Status stage_all();
  Status repeat_journal(SharedLog* journal, raft::NodeId replica) const;
  template <typename Store>
  Status stage(const ReplicaOptions& from, const char* role);
  Status advance(uint64_t bytes, const std::string& step, const std::string& folder);
  Status may_continue(const std::string& folder) const;
  Status check_space(const std::string& folder, uint64_t needed_bytes,
                     uint64_t released_bytes) const;
  Status failure(const Status& why) const;

  const ProcessOptions& options_;
  const KeyringFile& keys_;
  IdentityFile* const node_;
  const ReplicaOptions home_;                        // with the old plugins, as in replicas_
  std::map<raft::NodeId, ReplicaOptions> replicas_;  // the first, kNoNode, is that of `default`
  bool has_journal_ = false;

  SystemClock clock_;
  uint64_t step_bytes_ = 0;  // read so far
  uint64_t reported_ms_ = 0;
};

}  // namespace kvstore::node::runtime
