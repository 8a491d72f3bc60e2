#include "node/identity.hpp"

#include <algorithm>

namespace kvstore::node {

raft::NodeId provisional_id(const std::string& address) {
  uint64_t hash = 0xcbf29ce484222325u;  // FNV-1a; a cryptographic hash is not needed
  for (char c : address) hash = (hash ^ static_cast<uint8_t>(c)) * 0x100000001b3u;
  return {hash | (uint64_t{1} << 63)};
}

wire::Handshake make_handshake(const Identity& self, const Membership& membership) {
  wire::Handshake handshake;
  handshake.cluster = self.cluster;
  handshake.version_min = std::max(self.version_min, wire::kVersionMin);
  handshake.version_max = self.version_max;
  handshake.node = self.id.value;
  handshake.name = self.name;
  handshake.raft_address = self.raft_address;
  handshake.api_addresses = self.api_addresses;
  handshake.plugins = self.plugins;
  handshake.empty = self.empty;
  handshake.initial_members = self.initial_members;
  handshake.holds_level = self.holds_level;
  handshake.keeps_history = self.keeps_history;
  handshake.backup = self.backup;
  handshake.zone = self.zone;
  handshake.moved_at_index = self.is_on_probation ? self.moved_at_index : 0;
  handshake.former_node = self.former_id.value;
  const std::vector<wire::ClusterId>& recoveries = membership.recoveries();
  if (!recoveries.empty() && recoveries.back() == self.cluster) handshake.recoveries = recoveries;
  for (const MemberInfo& m : membership.members()) {
    // The original would take this for a claim on its address, and refuse its clients.
    if (self.is_original(m.address)) continue;
    handshake.members.push_back({m.id.value, m.name, m.address});
    handshake.member_hashes.push_back(provisional_id(m.address).value);
  }
  return handshake;
}

}  // namespace kvstore::node
