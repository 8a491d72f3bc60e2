// Replaces a member that has lost its disk with the empty node that now runs under its name.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "controller/keyspaces/keyspace_verbs.hpp"
#include "controller/members/member_changes.hpp"
#include "node/context.hpp"
#include "node/members/membership_manager.hpp"
#include "node/members/peer_directory.hpp"

namespace kvstore::node {

class MemberRebuild {
 public:
  MemberRebuild(const Context& ctx, const AppliedCatalog& catalog, const PeerDirectory& peers,
                KeyspaceVerbs& keyspaces, MembershipManager& manager, MemberChanges& changes)
      : ctx_(ctx),
        catalog_(catalog),
        peers_(peers),
        keyspaces_(keyspaces),
        manager_(manager),
        changes_(changes) {}

  // A node without data has sent this handshake, whether or not it was accepted.
  void on_empty_node(const wire::Handshake& handshake);
  // The verb cluster.rebuild.  One change removes the member and admits its name, so that an
  // interruption cannot lose its address or its role.
  void rebuild(ControlPtr control);
  // Does the same for a damaged member that asks for it, and then returns its replicas to it.
  void tick(uint64_t now_ms);
  bool awaits_repair(raft::NodeId member) const;
  bool runs_empty(raft::NodeId member) const {
    return is_replaceable(member) && !awaits_repair(member);
  }

 private:
  struct Namesake {
    std::string address;
    uint64_t heard_ms = 0;
    uint32_t level_max = 0;
    bool is_repair = false;  // it is the member itself, and still has its other replicas
  };
  struct Request {
    std::string name;
    bool force = false, is_dry_run = false;
  };
  struct Plan {
    Admission admission;
    raft::NodeId old = {};                         // none: there is no member to remove
    std::vector<std::string> keyspaces = {};       // whose replica must be built again
    std::vector<std::string> without_quorum = {};  // those of them that cannot do without it
  };

  void repair(raft::NodeId member);
  void return_replicas(const MemberInfo& member);
  void replace(ControlPtr control, const Request& request, const Survey& survey);
  Result<Plan> plan(const std::string& name, const Survey& survey) const;
  uint32_t level_without(const std::string& name) const;
  bool responds(raft::NodeId node) const;
  // Returns true if an empty node of its name was heard recently, and later than the member.
  bool is_replaceable(raft::NodeId member) const;
  Plan plan_to_keep(const Admission& node, const Survey& survey) const;
  static std::string describe(const Plan& plan);

  const Context& ctx_;
  const AppliedCatalog& catalog_;
  const PeerDirectory& peers_;
  KeyspaceVerbs& keyspaces_;
  MembershipManager& manager_;
  MemberChanges& changes_;

  std::map<raft::NodeId, Namesake> namesakes_;  // by the id of the member
  uint64_t next_repair_ms_ = 0;
};

}  // namespace kvstore::node
