#include "wire/replica_frame.hpp"

#include "base/codec.hpp"
#include "wire/checked_frame.hpp"

namespace kvstore::wire {

std::string replica_frame_head(raft::NodeId from, raft::NodeId to) {
  std::string head;
  Encoder e(&head);
  e.u8(kReplicaFrameKind);
  e.u64(from.value);
  e.u64(to.value);
  append_checksum(&head);
  return head;
}

void wrap_replica_frame(raft::NodeId from, raft::NodeId to, EncodedMessage* message) {
  message->bytes += kReplicaFrameHeadBytes;
  message->parts.insert(message->parts.begin(), SharedBytes(replica_frame_head(from, to)));
}

Result<ReplicaFrame> decode_replica_frame(const SharedBytes& payload) {
  if (payload.size() <= kReplicaFrameHeadBytes) return corrupt("message for a replica: truncated");
  const Result<Bytes> head =
      checked_content(payload.view().substr(0, kReplicaFrameHeadBytes), "message for a replica");
  if (!head) return head.status();
  Decoder d(*head);
  const uint8_t kind = d.u8();
  const raft::NodeId from{d.u64()};
  const raft::NodeId to{d.u64()};
  if (kind != kReplicaFrameKind || !from || !to) return corrupt("message for a replica: malformed");
  return ReplicaFrame{
      from, to, payload.slice(kReplicaFrameHeadBytes, payload.size() - kReplicaFrameHeadBytes)};
}

}  // namespace kvstore::wire
