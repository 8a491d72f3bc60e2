// The running replicas of this process besides that of `default`, and the newest catalog.
//
// ReplicaHost adds and removes the replicas.  Other threads look them up for calls, messages and
// snapshots.  They share the thread `kvs-replicas` for their rounds.
//
// Lifecycle: open(), then any other call.  Call close() before the transport closes.
// Concurrency: [any-thread].
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "runtime/keyspaces/hosted_replica.hpp"
#include "runtime/keyspaces/shared_sender.hpp"
#include "runtime/peers/transport_host.hpp"

namespace kvstore::node::runtime {

class ReplicaRegistry final : public ReplicaEvents {
 public:
  using ReplicaPtr = std::shared_ptr<HostedReplica>;

  // `default_replica` and the other arguments must outlive this object.
  ReplicaRegistry(const ProcessOptions& options, Services* services, Replica* default_replica,
                  TransportPort* peers);

  // `on_catalog` is called when there is a newer catalog.
  void open(raft::NodeId node, CatalogPtr saved, std::function<void()> on_catalog);
  // Waits, for a few seconds at most, until it knows which replicas belong to deleted keyspaces.
  // Call it before the front ends start.
  void check_catalog(const std::function<bool()>& is_pointless);
  // Stops the rounds, and drops its references to the replicas.
  void close();

  // ---- For ReplicaHost

  RaftLoop* loop() { return &loop_; }
  TransportPort* sender() { return &sender_; }
  CatalogPtr catalog() const;
  // Until `default` publishes a topology, it has only `self` and the saved catalog.
  void set_self(const Identity& self);
  TopologyPtr topology() const;
  void add(ReplicaPtr replica);
  // Returns null if it was not running.
  ReplicaPtr remove(raft::NodeId replica);
  bool serves(const Keyspace& keyspace) const;
  // Runs `change` on the raft thread of `default`.
  void report(std::function<void(LocalReplicas&)> change);

  // ---- Lookups

  // NOT_FOUND if there is no such keyspace, or if `group` is neither 0 nor its own.  UNREACHABLE if
  // other nodes must serve it, or if this node cannot tell.
  Result<ReplicaPtr> serving(Bytes keyspace, uint64_t group) const;
  // These two are as in kvs_keyspaces.  `home` is the view of `default`.
  uint64_t group_of(Bytes keyspace) const;
  struct Location {
    uint64_t group = 0;
    wire::ClusterId cluster{};
    bool is_hosted = false;
    // The other nodes with a replica, and their API addresses.
    std::vector<std::pair<std::string, decltype(Identity::api_addresses)>> hosts = {};
  };
  Result<Location> locate(Bytes keyspace, const NodeView& home) const;
  std::vector<ReplicaPtr> running() const;

  // ---- Events

  // See kvs_engine.calls_end.
  void end_calls() const;
  void on_topology(const TopologyPtr& topology);
  void set_history(const HistoryLimits& history);
  void on_frames(std::span<const IncomingMessage> messages) override;
  Result<std::unique_ptr<plugin::RxStream>> on_stream(const kvs_stream_info& info) override;

 private:
  void deliver();
  Status not_in_catalog(Bytes keyspace) const;
  // These two require mutex_, and may return null.
  ReplicaPtr find(raft::NodeId replica) const;
  ReplicaPtr find_serving(const Keyspace& keyspace) const;

  const ProcessOptions& options_;
  Services* const services_;
  Replica* const default_;
  RaftLoop loop_;
  SharedSender sender_;
  std::atomic<bool> has_replicas_{false};  // spares a cluster without keyspaces the mutex
  raft::NodeId node_;                      // these two are constant after open()
  std::function<void()> on_catalog_;

  mutable std::mutex mutex_;  // guards what follows
  std::map<raft::NodeId, ReplicaPtr> running_;
  std::map<raft::NodeId, HostedReplica::Frames> received_;  // for deliver()
  CatalogPtr catalog_ = std::make_shared<const Catalog>();  // the newest
  // From check_catalog(): any other group below the end was deleted, even if catalog_ has it.
  std::set<uint64_t> live_groups_;
  uint64_t checked_groups_end_ = 0;
  TopologyPtr topology_;
  HistoryLimits history_;
};

}  // namespace kvstore::node::runtime
