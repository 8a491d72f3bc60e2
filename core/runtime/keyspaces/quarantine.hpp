// The replicas of a node, other than that of `default`, that have stopped because of damage.  They
// keep their files.  Unless the damage is final, they are tried again, with growing pauses.
// [any-thread]
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>

#include "base/function_ref.hpp"
#include "base/status.hpp"
#include "raft/types.hpp"

namespace kvstore::node::runtime {

class Quarantine {
 public:
  struct Damage {
    std::string cause;
    bool wants_repair = false;
    bool is_final = false;
  };

  // Adds the replica if its folder is marked.
  Status load(raft::NodeId replica, const std::string& folder, uint64_t now_ms);
  // Holds the replica back.  The first failure that is not final marks no file.  `may_repair` is
  // called for confirmed damage, and returns why it must not be repaired automatically, or OK.
  // Fails only if final damage cannot be recorded.
  Status add(raft::NodeId replica, const std::string& folder, const Status& why, bool is_final,
             uint64_t now_ms, FunctionRef<Status()> may_repair);
  // Returns nothing unless the replica is held back.
  std::optional<Damage> find(raft::NodeId replica) const;
  // Returns true also while the replica is tried again.
  bool knows(raft::NodeId replica) const;
  // Releases the replicas whose pause is over, if they `may_run`.  Forgets those that have run for
  // a while.  Returns true if it must be called again.
  bool review(uint64_t now_ms, FunctionRef<bool(raft::NodeId, bool is_held)> may_run);
  // Call it when the folder is gone.  Returns true if this was the last damaged replica.
  bool remove(raft::NodeId replica);

 private:
  struct Entry {
    std::string folder;
    Damage damage = {};
    uint32_t failures = 0;
    bool is_held = false;
    uint64_t review_ms = 0;
  };

  mutable std::mutex mutex_;
  std::map<raft::NodeId, Entry> replicas_;  // guarded by mutex_
};

}  // namespace kvstore::node::runtime
