// The administration of the cluster as a whole: forming and joining it, its members, its keyspaces
// and its host-only nodes.  It is the supervisor of the Node of `default`.
//
// Lifecycle: Node::supervise<Controller>() creates it, and the Node owns it.
// Concurrency: runs on the executor of that Node.  Follow each call with Node::flush().
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "controller/keyspaces/applied_catalog.hpp"
#include "controller/keyspaces/catalog_check.hpp"
#include "controller/keyspaces/group_keeper.hpp"
#include "controller/keyspaces/host_feeder.hpp"
#include "controller/keyspaces/keyspace_monitor.hpp"
#include "controller/keyspaces/keyspace_verbs.hpp"
#include "controller/keyspaces/local_replicas.hpp"
#include "controller/keyspaces/topology_publisher.hpp"
#include "controller/members/auto_membership.hpp"
#include "controller/members/cluster_recovery.hpp"
#include "controller/members/copy_check.hpp"
#include "controller/members/foreign_claim.hpp"
#include "controller/members/formation.hpp"
#include "controller/members/member_changes.hpp"
#include "controller/members/member_rebuild.hpp"
#include "controller/members/member_search.hpp"
#include "node/node.hpp"

namespace kvstore::node {

class Controller final : public Supervisor {
 public:
  // `new_cluster` is the id to use if this node creates a cluster.
  Controller(Node* node, ClusterOptions options, const wire::ClusterId& new_cluster,
             TopologyPublisher::Observer on_topology);

  Node& node() { return node_; }

  // Either side rejected the handshake. `dialed` is the id that this node dialled.
  void on_rejected(const Status& why, raft::NodeId dialed = raft::kNoNode, bool by_peer = true);
  // A handshake arrived for which claims_us() is true.
  void on_foreign_handshake(const wire::Handshake& handshake);
  // A node without data sent a handshake, which may have been rejected.
  void on_empty_node(const wire::Handshake& handshake) { rebuild_.on_empty_node(handshake); }
  // Sets the addresses of this process's front ends, once they are listening.
  void set_api_addresses(std::vector<std::pair<std::string, std::string>> addresses);
  void set_policy(const MembershipPolicy& policy) { options_.membership = policy; }
  // Takes the reports of the other replicas in this process.
  LocalReplicas& local_replicas() { return replicas_; }
  const KeyspaceMonitor& monitor() const { return monitor_; }
  void check_catalog(CatalogCheck::Done done) { catalog_check_.start(std::move(done)); }

 private:
  void add_verbs();
  void refresh_catalog();
  void describe_replicas(ControlPtr control);

  // ---- Supervisor
  void begin_tick(uint64_t now_ms) override { formation_.tick(now_ms); }
  void tick(uint64_t now_ms) override;
  void on_connection(raft::NodeId peer, Connection event) override;
  void on_handshake(const wire::Handshake& handshake) override;
  void on_configuration_changed() override { topology_.invalidate(); }
  void on_state_changed() override;
  void on_applied() override { keeper_.maybe_set_quota(); }
  bool on_snapshot_sent(raft::NodeId peer, Code code, raft::LogId last) override {
    return feeder_.on_sent(peer, code, last);
  }
  void on_removed() override;
  void on_flushed() override;
  void fail_all(Code code, const std::string& message) override {
    changes_.fail_all(code, message);
  }
  Status check_serving() const override;
  bool join(const wire::ClusterId& cluster) override { return formation_.join(cluster); }
  bool may_found() const override { return formation_.bootstraps(); }
  bool awaits_voter() const override;
  void add_addresses(std::map<raft::NodeId, std::string>* wanted) const override {
    search_.add_addresses(wanted);
    copies_.add_addresses(wanted);
  }
  void check_health(Report report) const override;
  MissingLeader missing_cluster() const override;
  Advice advice() const override;
  bool awaits_repair(raft::NodeId member) const override { return rebuild_.awaits_repair(member); }
  bool runs_empty(raft::NodeId member) const override { return rebuild_.runs_empty(member); }
  std::string delay_of(const MemberInfo& member) const override;
  void describe(nlohmann::ordered_json* status) const override;

  Node& node_;
  const Node::Parts group_ = node_.parts();
  Context& ctx_ = group_.ctx;
  ClusterOptions options_;

  // Each part uses only the group and the parts above it.
  AppliedCatalog catalog_{ctx_};
  CatalogCheck catalog_check_{ctx_, group_.forwarder};
  TopologyPublisher topology_;
  LocalReplicas replicas_{ctx_, catalog_, group_.reserve};
  HostFeeder feeder_{ctx_, catalog_, group_.forwarder};
  KeyspaceVerbs keyspaces_{ctx_,
                           catalog_,
                           group_.peers,
                           replicas_,
                           group_.proposer,
                           group_.leader_check,
                           group_.forwarder,
                           group_.held};
  KeyspaceMonitor monitor_{ctx_, catalog_, replicas_, group_.forwarder, keyspaces_};
  GroupKeeper keeper_{ctx_, group_.peers, group_.manager, group_.proposer};

  Formation formation_;
  ForeignClaim claim_{ctx_};
  CopyCheck copies_{&node_, options_};
  MemberSearch search_{ctx_, options_, group_.peers, group_.dialer};
  AutoMembership automatic_{ctx_, options_.membership, catalog_, group_.manager};
  MemberChanges changes_{ctx_,    catalog_,       group_.peers,    group_.dialer,
                         search_, group_.manager, group_.forwarder};
  MemberRebuild rebuild_{ctx_, catalog_, group_.peers, keyspaces_, group_.manager, changes_};
  ClusterRecovery recovery_;
};

}  // namespace kvstore::node
