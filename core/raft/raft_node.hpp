// The consensus core of one node: a deterministic state machine, step(event) -> output.
//
// Lifecycle: constructed once from the state on disk (Restored), then stepped until the process
// ends.
// Concurrency: one caller at a time.  Uses no clock, thread or I/O, and no randomness other than
// Options::seed.
//
// The caller must execute outputs in order, and make log writes durable before it reports
// LogPersisted.  The network may lose, duplicate, delay or reorder messages.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "raft/configuration.hpp"
#include "raft/event.hpp"
#include "raft/output.hpp"
#include "raft/raft_log.hpp"
#include "raft/types.hpp"

namespace kvstore::raft {

struct Options {
  NodeId id;
  uint64_t seed = 1;
  uint32_t heartbeat_ticks = 4;
  // An election starts after election_ticks..2*election_ticks without a leader.
  uint32_t election_ticks = 28;
  // A log write outstanding for this long makes a leader step down and a follower decline to
  // campaign; not with a quorum of one.
  uint32_t disk_stall_ticks = 80;
  uint64_t append_bytes_max = 1 << 20;   // per append message; a larger entry is sent alone
  uint32_t inflight_messages_max = 256;  // appends in flight to one peer
  uint64_t inflight_bytes_max = 16 << 20;
  // Limit on proposals that are not yet committed and applied.  Further ones fail with BUSY.
  uint64_t uncommitted_bytes_max = 256 << 20;
  uint64_t apply_bytes_max = 32 << 20;  // output as committed but not yet Applied
  uint64_t entry_cache_bytes = 64 << 20;
  // With every reply to its leader, this node promises not to vote for another node for this long,
  // unless the leader requests the election.  It also does not vote within election_ticks of
  // startup, because an earlier promise may still hold.  Must be shorter than election_ticks.  If
  // 0, the node makes no promise and does not support its leader's lease.
  uint64_t vote_promise_ms = 0;
  // A learner is caught up when it acknowledged, within one election timeout, everything that was
  // in the leader's log when that round began (§4.2.1).
};

// The state read from disk at startup.
struct Restored {
  HardState hard_state;
  RaftLog log;                  // everything from its base, see RaftLog::restore
  Configuration configuration;  // as of `applied`
  LogId applied;                // the state machine's mark, within the log's base..last
  // An earlier result of RaftNode::holdings(); may be empty.
  std::vector<Holding> holdings = {};
};

// CORRUPT when the parts are inconsistent (applied mark outside the log, a configuration entry that
// does not decode), INVALID for unusable options.  Call it before building a RaftNode, which
// asserts the same.
Status check_restored(const Options& options, const Restored& restored);

struct PeerStatus {
  NodeId id;
  enum class State : uint8_t { kProbe, kReplicate, kSnapshot } state = State::kProbe;
  Index match;
  Index next;
  bool recently_active = false;  // responded within an election timeout
  bool space_low = false;        // its last reply reported a nearly full disk
  // The peer lost acknowledged entries, e.g. because an old copy of its disk was restored.  It
  // receives no entries and does not count towards commitment, reads or elections.
  bool reverted = false;
  bool is_bystander = false;  // with space_low: see DiskSpace
};

// The period in which no other node can be the leader.  Messages that carry `round` or a later
// round were sent after `round` began, and a quorum has replied to them.  Each of those voters
// votes for no other node for promise_ms after receipt.  No other node can therefore commit before
// the start of `round` plus promise_ms, provided that clocks run at the same rate.
struct LeaderLease {
  uint64_t round = 0;       // 0: no lease
  uint64_t promise_ms = 0;  // the shortest promise; UINT64_MAX: no other node's vote matters
};

class RaftNode {
 public:
  RaftNode(const Options& options, Restored restored);
  ~RaftNode();
  RaftNode(RaftNode&&) noexcept;
  RaftNode& operator=(RaftNode&&) = delete;

  // Processes one event and appends the resulting actions to `out`.
  void step(Event event, Output* out);

  NodeId id() const;
  Role role() const;
  Term term() const;
  NodeId leader() const;  // kNoNode when unknown
  Index commit_index() const;
  Index applied_index() const;
  Index durable_index() const;  // the local log is on disk up to here
  const RaftLog& log() const;
  // The configuration in effect: the latest one appended, committed or not (§4.1).
  const Configuration& configuration() const;
  // The newest configuration at or below `index`, which must be applied and not compacted: what a
  // snapshot at `index` records.
  const Configuration& configuration_at(Index index) const;
  bool configuration_change_pending() const;
  bool leader_ready() const;  // is the leader and has committed this term's no-op
  // On a leader: the latest read round, and the latest confirmed by a quorum.  A round begins when
  // read_round() first returns it, before any message that carries it is sent.  Both restart at 0
  // in each term.
  uint64_t read_round() const;
  uint64_t confirmed_round() const;
  // There is no lease during a leadership transfer or an uncommitted membership change.  After
  // kTimeoutNow is sent, there is none for the rest of the term, because it may arrive at any time.
  LeaderLease lease() const;
  bool transferring() const;
  bool disk_stalled() const;
  // True if this term's leader excludes this node because it lost acknowledged entries.
  bool reverted() const;
  // Members that this node found to have lost acknowledged entries.
  std::vector<NodeId> reverted_members() const;
  // The entries that other members are known to have.  Persist this across restarts.
  std::vector<Holding> holdings() const;
  // True if this node's disk or, on a leader, an active peer's disk is nearly full.
  bool any_space_low() const;
  // Leader: every other member.  Otherwise empty.
  std::vector<PeerStatus> peers() const;
  // Leader: how many voters of `wanted`, this node included, confirmed this read round or a later
  // one and hold the log up to `held`.
  size_t ready_voters(const Configuration& wanted, uint64_t round, Index held) const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvstore::raft
