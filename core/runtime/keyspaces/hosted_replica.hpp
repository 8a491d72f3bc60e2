// The running replica of a keyspace other than `default`: a Replica with its own options, its link
// to the other replicas, and an engine table for each front end.
//
// Lifecycle: create_stores() once for its folder.  Then construct it in a shared_ptr and call
// start().  Calls and handles of the engine share that pointer, so call retire() or stop the
// replica before dropping it.  The destructor stops the threads and closes the stores.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "controller/replicas/replica_link.hpp"
#include "runtime/replica/replica.hpp"

namespace kvstore::node::runtime {

// Derives the options of a replica in `folder` from those of `default`.  It has no metrics.
ReplicaOptions replica_options(const ReplicaOptions& home, const Keyspace& keyspace,
                               const std::string& folder);

class HostedReplica : public std::enable_shared_from_this<HostedReplica> {
 public:
  using Frames = std::vector<std::pair<raft::NodeId, wire::ReplicaFrame>>;  // with their nodes
  // Runs the function on the raft thread of `default`.
  using Report = std::function<void(std::function<void(LocalReplicas&)>)>;

  // What it shares with the other hosted replicas.
  struct Shared {
    Services* services;
    RaftLoop* loop;
    LogWriter* log_writer;  // null: it has its own
    TransportPort* peers;
    Report report;
    // Takes a failure of this replica.  Returns false if that must stop the process instead.
    std::function<bool(const Status& why, bool is_final)> contain;
    FatalFn stop_process;
  };

  // The catalog of `topology` must list the replica.
  HostedReplica(Shared shared, ReplicaOptions options, raft::NodeId id,
                const TopologyPtr& topology);
  ~HostedReplica();

  Status start(const KeyringFile& keys, const std::vector<ApiUse>& apis);
  // Fails its requests with `why`, now and later.  Its threads go on, because a completion must not
  // run inside its call.
  void retire(const Status& why);

  // ---- [any-thread], after start()

  raft::NodeId id() const { return id_; }
  const std::string& folder() const { return options_.data_dir; }
  Replica& replica() { return replica_; }
  // See serves_requests().
  bool serves() const { return serves_.load() && !has_failed_.load(); }
  bool has_replay_ended() const { return has_failed_.load() || replica_.has_replayed(); }
  const kvs_engine* table(size_t api) const { return frontends_[api]->table(); }

  // The registry calls it first when it adds the replica.
  void on_topology(TopologyPtr topology);
  // Runs a round on the calling thread if it can, see RaftThread::dispatch().
  void on_frames(Frames frames);
  // [disk-thread]
  void on_disk_use(uint64_t free_bytes, const Replica::DiskPressure& pressure);

 private:
  Replica::Wiring wiring();
  bool contain(const Status& why, bool is_final);
  void on_view(const NodeView& view);
  void after_round(const Node& node);

  const ReplicaOptions options_;
  const raft::NodeId id_;
  const Shared shared_;
  std::atomic<const char*> stop_step_{""};
  std::atomic<bool> has_failed_{false};
  std::atomic<bool> serves_{false};
  std::atomic<uint64_t> state_bytes_{UINT64_MAX};  // on the disk, once it is measured
  bool is_registered_ = false;                     // [raft-thread] requests can find it
  std::optional<NodeView> unreported_;             // [raft-thread]
  std::optional<ReplicaProgress> progress_;        // [raft-thread] as reported
  uint64_t next_progress_ms_ = 0;                  // [raft-thread]
  DiskUse disk_use_{0, {0, 0}};                    // [disk-thread]
  uint64_t disk_reports_ = 0;                      // [disk-thread]

  std::vector<std::unique_ptr<Engine::Frontend>> frontends_;
  Replica replica_;
  ReplicaLink link_;
};

}  // namespace kvstore::node::runtime
