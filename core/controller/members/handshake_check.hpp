// Decides which other nodes may connect to this one, and explains refusals.
#pragma once

#include "controller/members/membership_policy.hpp"
#include "node/identity.hpp"

namespace kvstore::node {

// Decides whether `self` accepts the handshake of `remote`. `dialed` is the expected member, or
// kNoNode for incoming and provisional connections. Error messages address the remote operator.
// * INCOMPATIBLE: it belongs to another cluster, or one side's version is too old.
// * CLOSED: its id was removed.
// * CONFLICT: its name is bound to another id, it is not the expected member, or it is a copy of
//   this node.
// * NOT_FOUND: it is not admitted yet.
// * INVALID: its id is invalid or equal to this node's.
// * END: this node dialed itself.
Status validate_handshake(const Identity& self, const Membership& membership,
                          const wire::Handshake& remote, raft::NodeId dialed,
                          const MembershipPolicy& policy = {});
// BUSY while `self` accepts no incoming connection.
Status check_probation(const Identity& self);
// Returns true if a peer's rejection says that this node was removed. The code alone does not prove
// it, because a transport may also use CLOSED for a peer that is stopping.
bool is_removal(const Status& why);

// Returns the refusal for a node at the address `copy`, whose id is in use at `running`.
Status duplicate_node(const std::string& name, const std::string& running, const std::string& copy);
// CONFLICT if `remote` has moved, and lacks entries that its id has acknowledged.
Status check_outdated_copy(const std::vector<raft::Holding>& holdings,
                           const wire::Handshake& remote);
// Return true if a peer's rejection is one of these two, or says that the peer itself is a copy.
bool is_duplicate(const Status& why);
bool is_outdated_copy(const Status& why);
bool comes_from_copy(const Status& why);
// Returns the id under which the copies of a cluster's nodes run.
wire::ClusterId copied_cluster_id(wire::ClusterId cluster);

// Returns true if `remote` belongs to another cluster that lists this node's address as a member.
// Names are not compared, because names such as node1 occur in many clusters.
bool claims_us(const Identity& self, const wire::Handshake& remote);

// Returns the id of a cluster after its recovery.  One half is random, and the other shows where it
// came from.
wire::ClusterId recovered_cluster_id(const wire::ClusterId& old, wire::ClusterId random);
inline bool is_recovered_from(const wire::ClusterId& cluster, const wire::ClusterId& old) {
  return cluster == recovered_cluster_id(old, cluster);
}
// Returns true if any of these recoveries has ended the cluster `old`.
bool is_recovered_from(const std::vector<wire::ClusterId>& recoveries, const wire::ClusterId& old);
// Returns true if a recovery has left `remote` behind, in the old cluster or in a rival recovery.
bool was_declared_lost(const Identity& self, const Membership& membership,
                       const wire::Handshake& remote);

// A version that is too old refuses a handshake in wire::decode_handshake(), before it knows any
// names. Returns such a refusal with the names and the remedy, and any other one unchanged.
Status explain_refusal(const Identity& self, const Membership& membership, raft::NodeId dialed,
                       const Status& why);

}  // namespace kvstore::node
