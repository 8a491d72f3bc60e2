// The damaged replicas of a node, other than that of `default`.  They keep their files, but never
// run again.  The files DAMAGED and REPAIR in their folders record this.  [any-thread]
#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>

#include "base/status.hpp"
#include "raft/types.hpp"

namespace kvstore::node::runtime {

class Quarantine {
 public:
  struct Damage {
    std::string cause;
    bool wants_repair = false;
  };

  // Adds the replica if its folder is marked.
  Status load(raft::NodeId replica, const std::string& folder);
  // Marks the folder, unless the replica is known.  `may_repair` returns why it must not be
  // repaired automatically, or OK.
  Status add(raft::NodeId replica, const std::string& folder, const Status& why,
             const std::function<Status()>& may_repair);
  std::optional<Damage> find(raft::NodeId replica) const;
  // Call it when the folder is deleted.  Returns true if this was the last damaged replica.
  bool remove(raft::NodeId replica);

 private:
  mutable std::mutex mutex_;
  std::map<raft::NodeId, Damage> replicas_;
};

}  // namespace kvstore::node::runtime
