// Names and addresses of the cluster members, stored as the context of a raft::Configuration.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/status.hpp"
#include "raft/configuration.hpp"
#include "wire/handshake.hpp"

namespace kvstore::node {

// A node of the cluster.  It has this id in the Raft configuration, unless it is host-only.
struct MemberInfo {
  raft::NodeId id;
  std::string name;             // unique in the cluster
  std::string address;          // advertised Raft address; unique in the cluster
  raft::NodeId admission_id{};  // Admission::id
  // It hosts only other keyspaces than `default`.  This never changes.
  bool host_only = false;
  bool operator==(const MemberInfo&) const = default;
};

// A name that may join. It is bound to the first node that presents it with an unused id.
struct Admission {
  std::string name;
  std::string address;
  bool learner = false;  // stays a learner
  // Set if the node was added by address alone. It is then recognized by its advertised address,
  // and `name` is a placeholder.
  raft::NodeId id{};
  bool host_only = false;
  bool operator==(const Admission&) const = default;
};

// Members, admissions, and removed ids that may never rejoin. A value type: each change is made on
// a copy, which is then proposed as a whole.
class Membership {
 public:
  static constexpr size_t kNameBytesMax = 128;
  static constexpr size_t kAddressBytesMax = 255;
  static constexpr size_t kMembersMax = 64;  // members and admissions together
  // Limit on retired ids and names; the oldest is forgotten first. A node with a forgotten id can
  // connect again, but has no vote because it is not in the configuration.
  static constexpr size_t kRemovedMax = 1'024;
  static constexpr size_t kRecoveriesMax = 8;

  // Returns the first configuration of a cluster with the given voters.
  static raft::Configuration bootstrap(const std::vector<MemberInfo>& voters);
  static raft::Configuration bootstrap(const MemberInfo& self) {
    return bootstrap(std::vector<MemberInfo>{self});
  }

  // Decodes the context of a configuration. CORRUPT if it does not match the members.
  static Result<Membership> decode(const raft::Configuration& configuration);
  std::string encode_context() const;

  const std::vector<MemberInfo>& members() const { return members_; }
  const std::vector<Admission>& admissions() const { return admissions_; }
  const MemberInfo* find(raft::NodeId id) const;
  const MemberInfo* find_name(const std::string& name) const;
  const MemberInfo* find_address(const std::string& address) const;
  const Admission* find_admission(const std::string& name) const;
  // Returns the admission that lets a node with this name and advertised address join.
  const Admission* admission_for(const std::string& name, const std::string& address) const;
  bool is_host_only(raft::NodeId id) const;
  bool is_removed(raft::NodeId id) const;
  // Returns true if a member of this name was removed, and no member or admission has it now.
  bool is_retired_name(const std::string& name) const;

  // INVALID when the name or address is malformed, CONFLICT when another member or admission has
  // the address.
  Status admit(const Admission& admission);
  // Turns the node's admission into a member. CONFLICT if the id was removed, or if the id or the
  // name is taken.
  Status bind(const MemberInfo& member);
  // Changes a member's address. NOT_FOUND if there is no such member; CONFLICT if the address is
  // taken.
  Status move(raft::NodeId id, const std::string& address);
  // Adds a member without an admission, although its address is still recorded for another member
  // that is gone. Requires an unused name and id. INVALID if the name or address is malformed.
  Status add_at_stale_address(const MemberInfo& member);
  // Records the address at which a member was reached. Unlike move(), accepts an address that is
  // still recorded for another member, which must have moved too. INVALID if the address is
  // malformed; NOT_FOUND if there is no such member.
  Status record_move(raft::NodeId id, const std::string& address);
  void remove_admission(const std::string& name);
  // Removes a member and retires its id and its name.
  void remove(raft::NodeId id);

  // The ids that the cluster has had around its recoveries, with the current one last.  Empty if it
  // was never recovered.  Requires kv::kRepairLevel.
  const std::vector<wire::ClusterId>& recoveries() const { return recoveries_; }
  void add_recovery(const wire::ClusterId& from, const wire::ClusterId& to);

  bool operator==(const Membership&) const = default;

 private:
  bool has_host_only() const;
  // CONFLICT if a member or admission other than `name` has the address.
  Status check_address(const std::string& address, const std::string& name) const;

  std::vector<MemberInfo> members_;  // sorted by name
  std::vector<Admission> admissions_;
  // Oldest first.  A name is stored as its provisional_id(), which no node has.
  std::vector<raft::NodeId> removed_;
  std::vector<wire::ClusterId> recoveries_;
};

// Returns "voter", "learner" or "host".
const char* role_of(const MemberInfo& member, const raft::Configuration& configuration);

Status not_a_member(const std::string& name);

// Returns true if a name or address is safe to display and store: 1..bytes_max bytes of printable
// ASCII without spaces, quotes or slashes.
bool is_valid_label(const std::string& text, size_t bytes_max);

}  // namespace kvstore::node
