// Node identity, and the handshake that announces it.
#pragma once

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/status.hpp"
#include "node/membership.hpp"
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
  uint32_t version_min = kv::kFeatureLevelMin;
  uint32_t version_max = wire::kVersionMax;
  // See wire::Handshake.
  bool empty = false;
  uint64_t initial_members = 0;
  bool holds_level = false;
  wire::BackupMoment backup{};
  wire::Zone zone{};
  raft::NodeId former_id{};
  bool keeps_history = false;
  bool allows_plaintext = false;  // without encryption, it may still join nodes that have it
  // It has a new address, and talks to no member until it knows that it is not a copy.
  bool is_on_probation = false;
  uint64_t moved_at_index = 0;  // the end of its log at that time
  // If this node is a copy, the addresses of the members of the original cluster.
  std::vector<std::string> original_addresses{};

  bool joined() const { return cluster != wire::ClusterId{}; }
  bool is_original(const std::string& address) const {
    return std::ranges::count(original_addresses, address) != 0;
  }
};

using wire::cluster_id_text;

// Returns the id for dialling an address at which no known member is expected (admissions,
// --peers). The id has its top bit set. Equal addresses get equal ids.
raft::NodeId provisional_id(const std::string& address);
inline bool is_provisional(raft::NodeId id) {
  return id.value > wire::kNodeIdMax;
}

wire::Handshake make_handshake(const Identity& self, const Membership& membership);

}  // namespace kvstore::node
