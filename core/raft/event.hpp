// The input events of a RaftNode.
#pragma once

#include <cstdint>
#include <variant>
#include <vector>

#include "base/status.hpp"
#include "raft/configuration.hpp"
#include "raft/message.hpp"

namespace kvstore::raft {

// Advances time by one tick, the unit of the timeouts in Options.
struct Tick {};

// A decoded, validated message addressed to this node.  Entries' checksums were verified.
struct MessageReceived {
  Message message;
};

struct Proposal {
  uint64_t token = 0;  // chosen by the caller, returned in ProposeResult
  SharedBytes data;    // becomes a kCommand entry
};
// All proposals of one batch become consecutive entries of one log write.
struct Propose {
  std::vector<Proposal> proposals;
};

// Replaces the configuration.  Refused (ProposeResult) with NOT_LEADER, BUSY (another change is not
// committed yet, or this term's no-op is not), INVALID (more than one voter differs, or no voter
// would be left).
struct ProposeConfiguration {
  uint64_t token = 0;
  Configuration configuration;
};

// Requests the index that the state machine must reach to serve a linearizable read (§6.4).  A
// follower forwards the request to the leader.  The result appears once in Output::reads.  Lost
// messages are not retransmitted, so the caller needs a deadline.
struct ReadIndexRequest {
  uint64_t token = 0;
};

// The log thread made every LogWrite up to and including this sequence durable.
struct LogPersisted {
  uint64_t sequence = 0;
};

// The state machine has applied everything up to this index.
struct Applied {
  Index index;
  // A damaged state machine has discarded the entries up to here, so later ones may follow.
  Index skipped = {};
};

// Response to a LoadRequest: contiguous entries from its first index, possibly fewer than requested
// but at least one; or COMPACTED; or another error when they cannot be read.
struct EntriesLoaded {
  NodeId peer;
  Index first;
  Code code = Code::kOk;
  std::vector<Entry> entries;
};

// The caller drops the log up to and including this entry, which is applied.
struct LogCompacted {
  Index upto;
};

struct SnapshotMeta {
  LogId last;  // the last entry that the snapshot covers
  Configuration configuration;
};

// A snapshot from `from`, leader in `term`, was received completely and waits for a decision, which
// is Output::snapshot_decision in the same step.
struct SnapshotStaged {
  NodeId from;
  Term term;
  SnapshotMeta meta;
};
// The requested install is durable: the state was replaced, and then the log was reset to meta.last
// after all earlier LogWrites.  No entries are output for the log or the state machine during an
// install.  Committed entries that were output earlier may be skipped, because the snapshot covers
// them.
struct SnapshotInstalled {
  SnapshotMeta meta;
};
// The install did not happen; the old state and log are unchanged.
struct SnapshotInstallFailed {};

// Outcome of an outgoing snapshot (Output::send_snapshots).  ok: the peer installed up to `last`.
struct SnapshotSent {
  NodeId peer;
  bool ok = false;
  LogId last;
};

// The transport lost or refused messages to this peer.
struct PeerUnreachable {
  NodeId peer;
};
// The transport has a (new) connection to this peer.
struct PeerConnected {
  NodeId peer;
};

// Transfers leadership to `target`, or to the most up-to-date voter when it is kNoNode (§3.10).
// The attempt ends after an election timeout.
struct TransferLeadership {
  NodeId target;
};

// Whether this node's disk is nearly full.  Every acknowledgement reports it to the leader.  The
// caller decides how to react to PeerStatus::space_low.
struct DiskSpace {
  bool low = false;
  bool is_bystander = false;  // other groups have filled it
};

// Starts an election immediately if this node is eligible (bootstrap, tests).
struct Campaign {};

using Event = std::variant<Tick, MessageReceived, Propose, ProposeConfiguration, ReadIndexRequest,
                           LogPersisted, Applied, EntriesLoaded, LogCompacted, SnapshotStaged,
                           SnapshotInstalled, SnapshotInstallFailed, SnapshotSent, PeerUnreachable,
                           PeerConnected, TransferLeadership, DiskSpace, Campaign>;

}  // namespace kvstore::raft
