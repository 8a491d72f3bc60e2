// Continues a cluster whose keyspace `default` has lost its quorum for good.  ../README.md has the
// steps.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "controller/keyspaces/applied_catalog.hpp"
#include "controller/keyspaces/keyspace_survey.hpp"
#include "controller/members/member_rebuild.hpp"
#include "kv/apply/renewal.hpp"
#include "node/node.hpp"

namespace kvstore::node {

// Asks any member how far it has got.
inline constexpr const char* kPositionVerb = "cluster.position";
// Passes a call of cluster.recover to a better survivor.
inline constexpr const char* kRefoundVerb = "cluster.refound";

class ClusterRecovery {
 public:
  // `random` becomes a part of the new cluster id.
  ClusterRecovery(Node* node, const AppliedCatalog& catalog, const LocalReplicas& replicas,
                  const MemberRebuild& rebuild, const wire::ClusterId& random)
      : node_(*node), catalog_(catalog), replicas_(replicas), rebuild_(rebuild), random_(random) {}

  // The verbs cluster.recover and kRefoundVerb.
  void recover(ControlPtr control);
  void position(ControlPtr control);
  void tick(uint64_t now_ms);
  // The recovered cluster lists this node as a member.
  void follow(const wire::ClusterId& cluster);

 private:
  struct Request {
    std::vector<std::string> lost;
    bool force = false, is_dry_run = false;
  };
  struct Position {
    raft::Term term;
    raft::LogId last;
    bool leads = false, is_reverted = false, is_recovering = false;
    std::vector<std::string> connected;
    std::vector<std::string> reverted;  // members that it knows to have lost entries
    CatalogPtr catalog;
  };
  using Positions = std::map<raft::NodeId, Position>;  // of the members that respond
  struct Plan {
    raft::Configuration configuration;
    CatalogPtr catalog;  // the newest of the survivors
    raft::Term term;
    raft::LogId last;  // of this node's log
    uint64_t begin_ms = 0;
    std::string response = {};
  };

  static std::optional<Position> parse_position(const std::string& response);
  void decide(ControlPtr control, const Request& request, const Positions& found,
              const Survey& survey);
  raft::NodeId best_survivor(const Positions& found) const;
  Status check_quorum_is_lost(const Request& request, const Positions& found) const;
  Status check_lost_members(const Request& request, const Positions& found) const;
  Plan make_plan(const Request& request, const Positions& found) const;
  std::string describe(const Request& request, const Positions& found, const Survey& survey,
                       const Plan& plan) const;
  void commit_whole_log(const Plan& plan);
  void renew(const Plan& plan);
  void adopt_recovered_id();

  Node& node_;
  const Node::Parts group_ = node_.parts();
  Context& ctx_ = group_.ctx;
  const AppliedCatalog& catalog_;
  const LocalReplicas& replicas_;
  const MemberRebuild& rebuild_;
  const wire::ClusterId random_;

  std::optional<Plan> plan_;  // set while this node carries it out
};

}  // namespace kvstore::node
