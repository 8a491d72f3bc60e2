// The handshake that two nodes exchange at the start of a connection.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/status.hpp"
#include "wire/frame.hpp"

namespace kvstore::wire {

using ClusterId = std::array<uint8_t, 16>;  // a UUID; all zero until the node joins a cluster
std::string cluster_id_text(const ClusterId& id);

// Higher ids are provisional: they stand for an address at which no node is known yet.
inline constexpr uint64_t kNodeIdMax = (uint64_t{1} << 63) - 1;

struct HandshakeMember {
  uint64_t id = 0;
  std::string name;
  std::string address;
  bool operator==(const HandshakeMember&) const = default;
};

// The state in the backup that an empty node holds for a restore.
struct BackupMoment {
  uint64_t revision = 0;  // 0: it has none, or it is not to be compared with others
  uint64_t time_ms = 0;   // Unix time; 0: unknown
  bool operator==(const BackupMoment&) const = default;
};

// Where a node runs, according to its own configuration.
struct Zone {
  static constexpr uint8_t kUnranked = UINT8_MAX;

  std::string name;                 // empty: none
  uint8_t leader_rank = kUnranked;  // its position in `leader_zones`; the lowest should lead
  bool operator==(const Zone&) const = default;
};

struct Handshake {
  ClusterId cluster{};
  uint64_t node = 0;
  std::string name;
  std::string raft_address;  // advertised
  std::vector<std::pair<std::string, std::string>>
      api_addresses;  // API instance -> advertised address
  // Feature levels: that of the sender's cluster, and the highest that the sender supports.
  uint32_t version_min = kVersionMin;
  uint32_t version_max = kVersionMax;
  std::vector<std::string> plugins;  // "role=id/version"
  // The members known to the sender, truncated to fit kHandshakeBytesMax.
  std::vector<HandshakeMember> members;
  // A hash of each member's address.  Never truncated.
  std::vector<uint64_t> member_hashes;
  // Whether the sender has neither log entries nor state, and a hash of its `initial_members` (0:
  // none).  Older versions omit both.
  bool empty = false;
  uint64_t initial_members = 0;
  // Asks the leader not to raise the feature level automatically.  Older versions ignore it.
  bool holds_level = false;
  BackupMoment backup;       // older versions omit it
  Zone zone;                 // likewise
  uint64_t former_node = 0;  // the id that the sender had until it was damaged; 0: none
  // See Membership::recoveries().  Empty unless `members` is from after the last recovery.
  std::vector<ClusterId> recoveries;
  // The sender leaves the compaction of the history to clients.  Older versions omit it.
  bool keeps_history = false;
  uint64_t moved_at_index = 0;  // the end of its log while it checks that it is not a copy; else 0
  bool operator==(const Handshake&) const = default;
};

inline constexpr size_t kHandshakeBytesMax = 4096;

// Encodes at most kHandshakeBytesMax bytes, dropping trailing members and plugins when needed.
// INVALID when it cannot fit.
Result<std::string> encode_handshake(const Handshake& handshake);
// CORRUPT for anything malformed; INCOMPATIBLE, naming both version ranges, when they do not
// overlap kVersionMin..kVersionMax.
Result<Handshake> decode_handshake(Bytes bytes);

}  // namespace kvstore::wire
