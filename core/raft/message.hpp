// The messages between nodes.  All use one flat struct.  Each type below lists the fields it uses.
#pragma once

#include <cstdint>
#include <vector>

#include "raft/types.hpp"

namespace kvstore::raft {

enum class MessageType : uint8_t {
  kPreVote = 1,       // log: candidate's last entry; term: the term it WOULD campaign in (§9.6)
  kPreVoteReply = 2,  // reject; term: the requested term if granted, the voter's own if rejected
  kVote = 3,          // log: candidate's last entry; forced: part of a leadership transfer
  kVoteReply = 4,     // reject; token: the index after the voter's last entry, 0 if it is not known
  // log: entry before the first one; token: its checksum, 0 when it is not known; entries; commit;
  // read_round
  kAppend = 5,
  // reject; match (durable) or, if rejected, hint; read_round; promise_ms; token: a number chosen
  // by the sender that later heartbeats echo, or 0.
  kAppendReply = 6,
  // commit: never above the receiver's match index.
  // read_round: 0 for a commit notice, which gets no reply.
  // token, match: everything committed before the receiver sent the reply with this token is at or
  // below `match`.  Unused if token is 0.
  // holding: describes another member, in rotation.
  kHeartbeat = 7,
  // read_round; match: durable and known to agree with the leader's log.  Also sent for an append
  // when its acknowledgement waits for the disk or a snapshot is being installed.
  // promise_ms, token as in kAppendReply.
  kHeartbeatReply = 8,
  kReadIndex = 9,        // token
  kReadIndexReply = 10,  // token; reject: the request cannot be served; commit: read index
  kTimeoutNow = 11,      // campaign at once (§3.10)
};

struct Message {
  MessageType type = MessageType::kHeartbeat;
  bool reject = false;
  bool forced = false;
  bool space_low = false;     // kAppendReply, kHeartbeatReply: the sender's disk is nearly full
  bool is_bystander = false;  // with space_low: see DiskSpace
  bool reverted = false;      // kHeartbeat: the receiver lost acknowledged entries
  NodeId from;
  NodeId to;
  Term term;
  LogId log;
  Index commit;
  Index match;
  // After a rejected append: the follower's entry at or before the conflict (term-skipping hint),
  // or its last entry when its log is too short.
  LogId hint;
  // The rejected append's log.index, so that a late rejection is recognised.
  Index rejected;
  // Grows within a term; echoed by replies.  A quorum echoing a round that started after a read
  // arrived confirms leadership for this read.
  uint64_t read_round = 0;
  uint64_t token = 0;
  uint64_t promise_ms = 0;  // Options::vote_promise_ms of the sender
  Holding holding;
  std::vector<Entry> entries;
};

}  // namespace kvstore::raft
