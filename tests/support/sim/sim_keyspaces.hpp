// The keyspaces of a simulated cluster.  Each of its nodes hosts further replicas.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "controller/replicas/hosting.hpp"
#include "support/sim/sim_cluster.hpp"
#include "support/sim/sim_journal.hpp"

namespace kvstore::sim {

class SimKeyspaces;

// The simulated equivalent of runtime/keyspaces.  The replicas share the process of `node`: they
// crash and pause with it, and use its connections.
class SimHost final : public Guests, private node::HostingPort, private node::TransportPort {
 public:
  SimHost(SimKeyspaces* keyspaces, SimNode* node);

  // The power fails during this step of hosting, counted from now; 0: never.
  uint64_t steps_until_power_cut = 0;
  // Set it before the first start.  Without it, each replica syncs its own log.
  std::optional<SimJournal> journal;

  // Returns the running replica that gets this keyspace's requests, or null.
  SimNode* serving(uint64_t group);
  // The replicas of which any file exists.
  std::set<raft::NodeId> on_disk() const;
  // These two need a stopped node.  The second also gives it a new id.
  void lose(raft::NodeId replica);
  void wipe();
  // The replica has found damage in its files.
  void on_damage(raft::NodeId replica);

 private:
  // ---- Guests
  void on_start() override;
  void on_crash(SimNode::Crash how) override;
  void on_pause(bool paused) override;
  void on_topology(const node::TopologyPtr& topology) override;
  SimNode* find(raft::NodeId replica) override;
  node::TransportPort* transport() override { return this; }

  // ---- HostingPort
  Status save(const node::HostingRecord& record) override;
  Status create(const node::Keyspace& keyspace, raft::NodeId replica) override;
  Status start(const node::CatalogPtr& catalog, raft::NodeId replica) override;
  void stop(raft::NodeId replica) override;
  Status destroy(raft::NodeId replica) override;
  void on_lost(const node::Keyspace& keyspace, raft::NodeId replica) override;
  bool is_damaged(raft::NodeId replica) const override { return damaged_.contains(replica); }
  bool awaits_successor(raft::NodeId) override { return false; }

  // ---- TransportPort, between processes
  Status send(raft::NodeId to, node::Lane lane,
              std::vector<wire::EncodedMessage> messages) override;
  Status set_peer(raft::NodeId, const std::string&) override { return {Code::kUnsupported, ""}; }
  void remove_peer(raft::NodeId) override {}

  // Runs `effect` unless the power has failed.  The step that it hits may or may not take effect.
  Status step(const std::function<void()>& effect);
  void each_running(const std::function<void(SimNode&)>& visit);

  SimKeyspaces* const keyspaces_;
  SimNode* const node_;
  World* const world_;

  node::HostingRecord record_;              // durable
  std::map<raft::NodeId, SimNode*> disks_;  // durable
  std::set<raft::NodeId> damaged_;          // durable

  std::optional<node::Hosting> hosting_;
  node::TopologyPtr topology_;
  bool has_power_ = true;
};

// Lifecycle: construct it when the cluster has all its nodes, and before any of them starts.
class SimKeyspaces {
 public:
  explicit SimKeyspaces(SimCluster* cluster);
  ~SimKeyspaces();

  // Called for each replica before its first start, to configure and observe it.
  std::function<void(const node::Keyspace&, SimNode&)> on_created = [](auto&, auto&) {};

  SimCluster& cluster() { return *cluster_; }
  SimHost& host(size_t node) { return *hosts_[node]; }
  // Every replica that the keyspace ever had, as the nodes of a cluster.
  SimCluster& group(uint64_t number);
  // The newest catalog that a running node has applied.
  node::CatalogPtr catalog();
  // Returns true if every group has exactly the voters that the catalog lists, and has converged.
  bool settled();

 private:
  SimCluster* const cluster_;
  std::map<uint64_t, std::unique_ptr<SimCluster>> groups_;
  std::vector<std::unique_ptr<SimHost>> hosts_;
  node::CatalogPtr catalog_ = std::make_shared<const node::Catalog>();
};

}  // namespace kvstore::sim
