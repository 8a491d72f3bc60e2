// The envelope of a message or snapshot header between two replicas of a keyspace other than
// `default`.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "base/bytes.hpp"
#include "base/status.hpp"
#include "wire/raft_codec.hpp"

namespace kvstore::wire {

// The first byte, in place of a FrameKind or the format of a header.
inline constexpr uint8_t kReplicaFrameKind = 7;
inline constexpr size_t kReplicaFrameHeadBytes = 1 + 2 * sizeof(uint64_t) + sizeof(uint32_t);

// Replica ids are unique in the cluster, so they also identify the keyspace.
struct ReplicaFrame {
  raft::NodeId from;
  raft::NodeId to;
  SharedBytes message;
};

inline bool is_replica_frame(Bytes payload) {
  return !payload.empty() && static_cast<uint8_t>(payload.front()) == kReplicaFrameKind;
}
// Returns the bytes that precede the content.
std::string replica_frame_head(raft::NodeId from, raft::NodeId to);
// Puts the message into the envelope, without copying it.
void wrap_replica_frame(raft::NodeId from, raft::NodeId to, EncodedMessage* message);
// CORRUPT for anything malformed.  The result shares the bytes of `payload`.
Result<ReplicaFrame> decode_replica_frame(const SharedBytes& payload);

}  // namespace kvstore::wire
