// Snapshots between nodes: keeps the log that a receiver will need, and decides on incoming ones.
#pragma once

#include <functional>

#include "node/context.hpp"
#include "node/maintenance/compaction.hpp"

namespace kvstore::node {

class SnapshotTransfers {
 public:
  SnapshotTransfers(Context& ctx, CompactionPolicy& policy) : ctx_(ctx), policy_(policy) {}

  void send(raft::NodeId peer);
  void on_sent(raft::NodeId peer, Code code, raft::LogId last);

  // Returns true if the caller must install the snapshot and then call finish_install(). Otherwise
  // `decided` has been called. Requires that no install is in progress.
  bool begin_install(raft::SnapshotStaged staged, std::function<void(Status)> decided);
  // Passes `status` to the `decided` callback of the install in progress, if there is one.
  void finish_install(const Status& status);

 private:
  Context& ctx_;
  CompactionPolicy& policy_;

  std::function<void(Status)> decided_;
};

}  // namespace kvstore::node
