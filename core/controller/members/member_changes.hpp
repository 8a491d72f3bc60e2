// Membership changes on request: admits and removes nodes, and changes their addresses and roles.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "controller/keyspaces/applied_catalog.hpp"
#include "controller/members/member_search.hpp"
#include "controller/members/role_waits.hpp"
#include "node/context.hpp"
#include "node/members/dialer.hpp"
#include "node/members/membership_manager.hpp"
#include "node/members/peer_directory.hpp"
#include "node/requests/forwarder.hpp"

namespace kvstore::node {

class MemberChanges {
 public:
  MemberChanges(const Context& ctx, const AppliedCatalog& catalog, const PeerDirectory& peers,
                Dialer& dialer, MemberSearch& search, MembershipManager& manager,
                Forwarder& forwarder)
      : ctx_(ctx),
        catalog_(catalog),
        peers_(peers),
        dialer_(dialer),
        search_(search),
        manager_(manager),
        forwarder_(forwarder) {}

  // The verbs cluster.add, cluster.remove and cluster.moved.
  void add(ControlPtr control);
  void remove(ControlPtr control);
  void moved(ControlPtr control);

  // Advances the cluster.add requests that wait for a node to respond or to reach its role.
  void tick(uint64_t now_ms);
  // Completes forwarded cluster.remove requests that removed their recipient or this node.
  void settle_removals();
  // Fails a request whose membership edit was not made, or forwards it to the next leader.
  void fail_edit(ControlPtr control, const Status& status);
  void fail_all(Code code, const std::string& message);

 private:
  // A cluster.add request, with its deadline for the node to reach its role.
  struct AddCall {
    ControlPtr control;
    Admission admission;
    uint64_t role_deadline_ms = 0;
    bool must_exist = false;
  };

  Status check_stable(uint64_t stable_ms, const MemberInfo* leaving, bool counts_new = false) const;
  void assign_id(Admission* admission) const;
  void admit(AddCall call);
  void check_moves(uint64_t now_ms);
  void probe_moves();

  const Context& ctx_;
  const AppliedCatalog& catalog_;
  const PeerDirectory& peers_;
  Dialer& dialer_;
  MemberSearch& search_;
  MembershipManager& manager_;
  Forwarder& forwarder_;

  std::vector<AddCall> moves_;  // wait for the member to respond at its new address
  RoleWaits role_waits_;
};

}  // namespace kvstore::node
