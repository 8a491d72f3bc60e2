// The actions that a RaftNode asks its caller to perform, as plain data.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/status.hpp"
#include "raft/event.hpp"
#include "raft/message.hpp"

namespace kvstore::raft {

enum class Role : uint8_t { kFollower, kPreCandidate, kCandidate, kLeader };
const char* role_name(Role role);

// A log write, applied in this order: hard state, truncation, entries.  Report it with
// LogPersisted{sequence} once it is durable.  Sequence numbers are consecutive.  Writes may be
// merged and reported by their highest number.  The RaftNode holds dependent messages until then.
struct LogWrite {
  uint64_t sequence = 0;
  std::optional<HardState> hard_state;
  std::optional<Index> truncate_from;
  std::vector<Entry> entries;
  // False when only the commit hint changed: such a write needs no fsync of its own.
  bool must_sync = true;
};

inline uint64_t data_bytes(const LogWrite& write) {
  uint64_t bytes = 0;
  for (const Entry& entry : write.entries) bytes += entry.data.size();
  return bytes;
}

// Entries first..last (at most bytes_max, but at least one) are needed and not in memory: for a
// peer, or to be applied when peer is kNoNode.  Respond with EntriesLoaded.
struct LoadRequest {
  NodeId peer;
  Index first;
  Index last;
  uint64_t bytes_max = 0;
};

struct ProposeResult {
  uint64_t token = 0;
  // OK: appended as `id`, but not yet committed.  NOT_LEADER, BUSY, INVALID: not appended.
  Code code = Code::kOk;
  LogId id;
};

struct ReadResult {
  uint64_t token = 0;
  // OK; NOT_LEADER, including leadership lost while waiting; BUSY: too many waiting reads; TIMEOUT:
  // the leader did not respond within several election timeouts.
  Code code = Code::kOk;
  Index index;
};

enum class SnapshotDecision : uint8_t {
  kInstall,      // replace the state, then reset the log; report SnapshotInstalled
  kAlreadyHave,  // already in the log or committed: drop it, report OK to the sender
  kStale,        // older term, or an install is in progress: drop it, ask the sender to retry
};

struct Output {
  // Ready to send.  Preserve the order for each peer.
  std::vector<Message> messages;
  std::vector<LogWrite> log_writes;
  // Committed entries to apply, contiguous across outputs; each is output exactly once per process
  // lifetime.
  std::vector<Entry> committed;
  std::vector<LoadRequest> loads;
  std::vector<ProposeResult> proposals;
  std::vector<ReadResult> reads;
  // Peers that need a snapshot at or after this node's first index; one is in flight per peer until
  // SnapshotSent.
  std::vector<NodeId> send_snapshots;
  std::optional<SnapshotDecision> snapshot_decision;
  // Set to the reason if committed entries contradict the cluster or have become unreadable.  The
  // caller must stop the node and never reuse its data.
  std::optional<std::string> damage;
  bool role_changed = false;           // role, term or known leader
  bool configuration_changed = false;  // the newest appended configuration

  void clear() { *this = Output(); }
};

}  // namespace kvstore::raft
