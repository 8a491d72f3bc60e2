// Node identity and handshake validation.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "base/status.hpp"
#include "node/membership_policy.hpp"
#include "wire/frame.hpp"
#include "wire/handshake.hpp"

namespace kvstore::node {

// The contents of node.json, plus the configured addresses.
struct Identity {
  wire::ClusterId cluster{};  // all zero until the node belongs to a cluster
  raft::NodeId id;            // identifies the incarnation; created with the data directory
  std::string name;
  std::string raft_address;  // advertised
  std::vector<std::pair<std::string, std::string>> api_addresses;
  std::vector<std::string> plugins;
  // Feature levels: that of the cluster, and the highest that this node supports.
  uint32_t version_min = wire::kVersionMin;
  uint32_t version_max = wire::kVersionMax;
  // See wire::Handshake.
  bool empty = false;
  uint64_t initial_members = 0;
  bool holds_level = false;
  wire::BackupMoment backup{};
  wire::Zone zone{};

  bool joined() const { return cluster != wire::ClusterId{}; }
};

using wire::cluster_id_text;

// Returns the id for dialling an address at which no known member is expected (admissions,
// --peers). The id has its top bit set. Equal addresses get equal ids.
raft::NodeId provisional_id(const std::string& address);
inline bool is_provisional(raft::NodeId id) {
  return (id.value >> 63) != 0;
}

// Decides whether `self` accepts the handshake of `remote`. `dialed` is the expected member, or
// kNoNode for incoming and provisional connections. Error messages address the remote operator.
// * INCOMPATIBLE: it belongs to another cluster, or one side's version is too old.
// * CLOSED: its id was removed.
// * CONFLICT: its name is bound to another id, or it is not the expected member.
// * NOT_FOUND: it is not admitted yet.
// * INVALID: its id is invalid or equal to this node's.
// * END: this node dialed itself.
Status validate_handshake(const Identity& self, const Membership& membership,
                          const wire::Handshake& remote, raft::NodeId dialed,
                          const MembershipPolicy& policy = {});
// Returns true if a peer's rejection says that this node was removed. The code alone does not prove
// it, because a transport may also use CLOSED for a peer that is stopping.
bool is_removal(const Status& why);

// Returns true if `remote` belongs to another cluster that lists this node's address as a member.
// Names are not compared, because names such as node1 occur in many clusters.
bool claims_us(const Identity& self, const wire::Handshake& remote);

wire::Handshake make_handshake(const Identity& self, const Membership& membership);

// A version that is too old refuses a handshake in wire::decode_handshake(), before it knows any
// names. Returns such a refusal with the names and the remedy, and any other one unchanged.
Status explain_refusal(const Identity& self, const Membership& membership, raft::NodeId dialed,
                       const Status& why);

}  // namespace kvstore::node
