#include "controller/members/handshake_check.hpp"

#include <algorithm>
#include <cstdio>

#include <fmt/format.h>

#include "base/advice.hpp"

namespace kvstore::node {

namespace {
// Part of the protocol: all releases send it.
constexpr const char* kWasRemoved = "was removed from the cluster";
constexpr const char* kIsCopy = "has a copy of its data directory";
constexpr const char* kIsOutdated = "has an old copy of the data directory of";
constexpr const char* kAreCopies = "belongs to a copy of the cluster";

uint64_t hash_of(const std::string& text) {
  return provisional_id(text).value;
}

}  // namespace

Status duplicate_node(const std::string& name, const std::string& running,
                      const std::string& copy) {
  return {Code::kConflict,
          fmt::format("{} is already running at {}, and {} {}", name, running, copy, kIsCopy)};
}

Status check_outdated_copy(const std::vector<raft::Holding>& holdings,
                           const wire::Handshake& remote) {
  const auto held = std::ranges::find(holdings, raft::NodeId{remote.node}, &raft::Holding::id);
  if (remote.moved_at_index == 0 || held == holdings.end() ||
      held->index.value <= remote.moved_at_index)
    return Status();
  return {Code::kConflict, fmt::format("{} {} {}", remote.raft_address, kIsOutdated, remote.name)};
}

bool is_duplicate(const Status& why) {
  return why.message().find(kIsCopy) != std::string::npos;
}

bool is_outdated_copy(const Status& why) {
  return why.message().find(kIsOutdated) != std::string::npos;
}

bool comes_from_copy(const Status& why) {
  return why.message().find(kAreCopies) != std::string::npos;
}

wire::ClusterId copied_cluster_id(wire::ClusterId cluster) {
  const std::string text = cluster_id_text(cluster);
  for (size_t i = 0; i < cluster.size(); ++i) {
    // These two have the version and the variant of the UUID.
    if (i != 6 && i != 8)
      cluster[i] = static_cast<uint8_t>(hash_of(std::to_string(i) + text) >> 32);
  }
  return cluster;
}

bool is_removal(const Status& why) {
  return why.code() == Code::kClosed && why.message().find(kWasRemoved) != std::string::npos;
}

wire::ClusterId recovered_cluster_id(const wire::ClusterId& old, wire::ClusterId random) {
  uint64_t hash = hash_of(cluster_id_text(old));
  // The bytes up to the variant of the UUID stay.
  for (size_t i = 9; i < random.size(); ++i, hash >>= 8) random[i] = static_cast<uint8_t>(hash);
  return random;
}

bool is_recovered_from(const std::vector<wire::ClusterId>& recoveries, const wire::ClusterId& old) {
  return std::ranges::any_of(
      recoveries, [&old](const wire::ClusterId& id) { return is_recovered_from(id, old); });
}

bool was_declared_lost(const Identity& self, const Membership& membership,
                       const wire::Handshake& remote) {
  if (membership.recoveries().empty() || !membership.is_removed({remote.node})) return false;
  // Two sides that have declared each other lost must not both stop.
  return is_recovered_from(membership.recoveries(), remote.cluster) ||
         std::ranges::count(remote.members, self.id.value, &wire::HandshakeMember::id) != 0;
}

bool claims_us(const Identity& self, const wire::Handshake& remote) {
  if (!self.joined() || remote.cluster == wire::ClusterId{} || remote.cluster == self.cluster) {
    return false;
  }
  // Older versions send no hashes, and the member list may be truncated.
  const uint64_t own = provisional_id(self.raft_address).value;
  const auto& hashes = remote.member_hashes;
  return std::find(hashes.begin(), hashes.end(), own) != hashes.end() ||
         std::any_of(
             remote.members.begin(), remote.members.end(),
             [&](const wire::HandshakeMember& m) { return m.address == self.raft_address; });
}

namespace {

// etcd's tools have only the second way.
std::string wiped_advice(const std::string& name) {
  return fmt::format("run 'kvstore-client member rebuild {0}', or remove '{0}' and add it again",
                     name);
}

bool has_encryption(const std::vector<std::string>& plugins) {
  return std::ranges::any_of(plugins,
                             [](const std::string& one) { return one.starts_with("encryption="); });
}

// Checks that the older node supports the feature level of the other's cluster.
Status check_versions(const std::string& old_name, uint32_t old_max, const std::string& other_name,
                      uint32_t other_min) {
  if (old_max >= other_min) return Status();
  return {Code::kIncompatible,
          fmt::format("the cluster of '{}' has feature level {}, but '{}' supports at most {}: "
                      "install a newer version on '{}'",
                      other_name, other_min, old_name, old_max, old_name)};
}

}  // namespace

Status validate_handshake(const Identity& self, const Membership& membership,
                          const wire::Handshake& remote, raft::NodeId dialed,
                          const MembershipPolicy& policy) {
  if (remote.node == 0 || is_provisional({remote.node})) {
    return {Code::kInvalid, "the handshake contains no valid node id"};
  }
  raft::NodeId id{remote.node};
  if (self.cluster == copied_cluster_id(remote.cluster)) {
    return {Code::kIncompatible,
            fmt::format("'{}' at {} {}", self.name, self.raft_address, kAreCopies)};
  }
  if (id == self.id && remote.cluster == self.cluster) {
    if (remote.raft_address == self.raft_address)
      return {Code::kEnd, fmt::format("the address leads to '{}' itself", self.name)};
    return duplicate_node(self.name, self.raft_address, remote.raft_address);
  }
  if (id == self.id) {
    return {Code::kInvalid, fmt::format("{} has the same id as {}: was a data directory copied?",
                                        remote.name, self.name)};
  }
  if (remote.former_node != 0 && membership.find({remote.former_node}) != nullptr &&
      remote.cluster == wire::ClusterId{}) {
    return {Code::kConflict, fmt::format("'{}' is damaged, and waits for its repair", remote.name)};
  }
  if (dialed && dialed != id) {
    const MemberInfo* wanted = membership.find(dialed);
    if (wanted != nullptr && wanted->name == remote.name) {
      return {Code::kConflict, fmt::format("'{}' runs on a wiped or copied data directory: {}",
                                           remote.name, wiped_advice(remote.name))};
    }
    return {Code::kConflict,
            fmt::format("a different node ('{}', id {:016x}) responds at the address of id {:016x}",
                        remote.name, id.value, dialed.value)};
  }
  bool remote_joined = remote.cluster != wire::ClusterId{};
  // A member that was declared lost is told of its removal below, so that it stops serving.
  const bool was_lost = was_declared_lost(self, membership, remote);
  if (self.joined() && remote_joined && self.cluster != remote.cluster && !was_lost) {
    return {Code::kIncompatible, fmt::format("'{}' belongs to cluster {}, '{}' to cluster {}",
                                             self.name, cluster_id_text(self.cluster), remote.name,
                                             cluster_id_text(remote.cluster))};
  }
  if (Status s = check_versions(remote.name, remote.version_max, self.name, self.version_min);
      !s.ok())
    return s;
  if (Status s = check_versions(self.name, self.version_max, remote.name, remote.version_min);
      !s.ok())
    return s;
  if (!self.joined() && !self.allows_plaintext && !has_encryption(self.plugins) &&
      has_encryption(remote.plugins)) {
    return {
        Code::kIncompatible,
        fmt::format("'{0}' is encrypted, but '{1}' would store its values as plaintext: empty the "
                    "data directory of '{1}' and set encryption.key, or set "
                    "encryption.allow_plaintext there",
                    remote.name, self.name)};
  }
  if (!self.joined()) return Status();
  if (membership.is_removed(id)) {
    return {Code::kClosed,
            fmt::format("'{}' {}: to rejoin, empty its data directory and add it again{}",
                        remote.name, kWasRemoved, kHowToEmpty)};
  }
  // A lagging node may not know every member yet, so accept any node of the same cluster. Raft
  // still checks the term of every message.
  if (membership.find(id) != nullptr || remote_joined) return Status();
  if (membership.find_name(remote.name) != nullptr) {
    // The leader decides when the empty node replaces the member.
    if (remote.empty && policy.replace_ms > 0) return Status();
    return {Code::kConflict, fmt::format("the name '{0}' is bound to another node: this one has a "
                                         "wiped or a duplicate data directory; {1}",
                                         remote.name, wiped_advice(remote.name))};
  }
  if (membership.admission_for(remote.name, remote.raft_address) == nullptr &&
      !policy.admits(remote.name)) {
    return {Code::kNotFound, fmt::format("'{}' is not admitted yet: add it with POST "
                                         "/api/v1/cluster/nodes, or 'etcdctl member add'",
                                         remote.name)};
  }
  return Status();
}

Status check_probation(const Identity& self) {
  if (!self.is_on_probation) return Status();
  return {Code::kBusy, "this node has a new address, and is starting"};
}

Status explain_refusal(const Identity& self, const Membership& membership, raft::NodeId dialed,
                       const Status& why) {
  unsigned remote_max = 0;
  // NOLINTNEXTLINE(bugprone-unchecked-string-to-number-conversion): nine digits always fit
  if (std::sscanf(why.message().c_str(),
                  "handshake: the peer has feature levels %*u..%*u, this node has %*u..%9u",
                  &remote_max) != 1) {
    return why;
  }
  const MemberInfo* member = membership.find(dialed);
  std::string name = member != nullptr ? member->name : "";
  for (const Admission& admission : membership.admissions()) {
    if (provisional_id(admission.address) == dialed) name = admission.name;
  }
  const Status versions = check_versions(name, remote_max, self.name, self.version_min);
  return name.empty() || versions.ok() ? why : versions;
}

}  // namespace kvstore::node
