// The state of a RaftNode and the functions of each event family, one source file per family:
//   start, receive, message_check   construction, dispatch of messages, validation
//   role, election, transfer        terms and roles, votes, leadership transfer
//   propose, append_leader, append_follower, commit, apply, persist      the path of an entry
//   read_index, membership, snapshot, tick
// A step runs one handler and then finish_step(), which performs the work that any handler can
// trigger.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "base/assert.hpp"
#include "base/log.hpp"
#include "raft/detail/progress.hpp"
#include "raft/detail/random.hpp"
#include "raft/detail/read_queue.hpp"
#include "raft/detail/write_tracker.hpp"
#include "raft/raft_node.hpp"

namespace kvstore::raft {

// Maximum term increase accepted from a peer, so that a faulty peer cannot exhaust the terms.
inline constexpr uint64_t kTermJumpMax = uint64_t{1} << 32;
// Maximum number of reads waiting on a leader or follower.  Further reads fail with BUSY.
inline constexpr size_t kPendingReadsMax = 1 << 16;
// The leader checks that in-flight appends have arrived after this many heartbeats without a reply.
inline constexpr uint32_t kWatchdogHeartbeats = 4;
// A learner is promoted only if it responded within this many heartbeats.
inline constexpr uint32_t kPromotionHeartbeats = 2;
// A follower's read index request expires after this many election timeouts.
inline constexpr uint32_t kForwardedReadTimeouts = 4;

struct RaftNode::Impl {
  Impl(const Options& options, Restored restored);

  void step(Event event, Output* out);

  // --- start.cpp
  void restore_configurations(Configuration as_of_applied);

  // --- raft_node.cpp
  void finish_step();
  Index settled() const;
  void print_context(char* buffer, unsigned long bytes) const;

  // --- receive.cpp, message_check.cpp
  void handle(MessageReceived& event);
  void handle_lower_term(const Message& message);
  // Adopts the message's higher term where required.  Returns false to ignore the message.
  bool handle_higher_term(const Message& message);
  void dispatch(Message& message);
  // Follows `from` as the leader of the current term.  If the term already has another leader,
  // aborts if `from` is a voter and returns false otherwise.
  bool follow(NodeId from);
  // Reports that the leader's entry differs from a local entry that is committed or has the same
  // term.
  void report_divergence(NodeId leader, LogId theirs);
  // Returns the reason why a message is invalid, or nullptr if it is valid.
  const char* message_error(const Message& message) const;
  // Sends now, or once the term that it carries is durable.
  void send(Message message);
  void send_after(uint64_t sequence, Message message);
  Message make(MessageType type, NodeId to) const;

  // --- role.cpp
  void set_term(Term term);
  void set_vote(NodeId candidate);
  void become_follower(Term term, NodeId leader);
  void become_pre_candidate();
  void become_candidate();
  void become_leader();
  void leave_leadership();
  // Fails the read index requests sent to the previous leader.
  void set_leader(NodeId leader);
  void reset_election_timer();
  bool may_campaign() const;
  bool is_electable() const;
  bool is_sole_voter() const;

  // --- election.cpp
  void handle(Campaign&);
  void campaign();
  void start_election(bool forced);
  bool has_responded(NodeId voter) const;
  void request_votes(MessageType type, Term term, bool forced);
  void repeat_vote_requests();
  void count_vote(NodeId from, bool granted);
  bool sticks_to_leader(const Message& message) const;
  bool is_promised(const Message& message) const;
  void handle_vote_request(const Message& message);
  void handle_vote_reply(const Message& message);
  void handle_timeout_now(const Message& message);

  // --- persist.cpp
  void handle(LogPersisted& event);
  void append_own(EntryKind kind, SharedBytes data);
  void append_entry(Entry entry);
  void truncate_log(Index from);
  void flush_write();
  void release_deferred();

  // --- propose.cpp
  void handle(Propose& event);
  Code check_proposal(uint64_t bytes) const;

  // --- append_leader.cpp
  void broadcast_appends();
  void replicate(Progress& peer);
  bool send_append(Progress& peer);
  bool may_send_append(const Progress& peer) const;
  void send_entries(Progress& peer, std::vector<Entry> entries);
  Message make_append(Progress& peer, Index previous);
  void check_receipt(Progress& peer);
  void request_load(Progress& peer);
  void handle(EntriesLoaded& event);
  void take_loaded(Progress& peer, EntriesLoaded& event);
  void handle_append_reply(const Message& message);
  void handle_append_rejected(Progress& peer, const Message& message);
  bool notice_reverted(Progress& peer, const Message& rejection);
  void record_contact(Progress& peer, const Message& reply);
  void send_heartbeat(Progress& peer);
  void broadcast_heartbeats();
  void handle_heartbeat_reply(const Message& message);
  void handle(PeerUnreachable& event);
  void handle(PeerConnected& event);
  void send_commit_notices();
  Progress* find_peer(NodeId id);
  bool is_active(const Progress& peer) const;

  // --- append_follower.cpp
  void handle_append(Message& message);
  bool matches_previous(const Message& message);
  // Finds a local entry with the same term and index but different content.  This means that two
  // leaders wrote in one term, e.g. after disks were reverted.  Compares only cached entries.
  std::optional<LogId> find_different(const Message& message) const;
  // Appends the new entries.  Returns false if they are malformed or contradict the local log.
  bool take_entries(Message& message);
  void reject_append(const Message& message);
  void send_ack();
  void send_ack_if_durable();
  void echo_round(uint64_t round);
  void handle_heartbeat(const Message& message);

  // --- commit.cpp, apply.cpp
  // The highest value that a quorum of the voters reaches.
  uint64_t quorum_value(uint64_t own, uint64_t (*of_peer)(const Progress&));
  void maybe_commit();
  void advance_commit(Index index);
  void handle(Applied& event);
  void dispatch_committed();
  void dispatch_entries(std::vector<Entry> entries);
  void take_loaded_for_apply(EntriesLoaded& event);
  bool is_intact_range(const std::vector<Entry>& entries, Index first) const;

  // --- read_index.cpp
  void handle(ReadIndexRequest& event);
  void enqueue_read(const PendingRead& read);
  void start_read_round();
  void run_reads();
  void ask_spare_peers();
  void confirm_reads();
  void complete_read(const PendingRead& read, Code code, Index index);
  void fail_reads();
  void handle_read_index(const Message& message);
  void handle_read_index_reply(const Message& message);
  void expire_forwarded_reads();
  uint64_t confirmed_round();
  void note_freshness();

  // --- holdings.cpp
  struct MemberHistory;
  MemberHistory& history_of(NodeId id);
  void learn_holding(const Message& heartbeat);
  Holding holding_for(const Progress& receiver);
  Index held_by(const Progress& peer) const;
  std::vector<Holding> holdings() const;
  // The member's acknowledged index, as learned in earlier terms or from leaders.
  Index known_holding(NodeId id) const;
  bool is_reverted(NodeId id) const;
  void check_holding(NodeId id, Index last);
  void report_reverted(NodeId id, Index held) const;

  // --- lease.cpp
  LeaderLease lease();

  // --- membership.cpp
  void handle(ProposeConfiguration& event);
  Code check_configuration(const Configuration& wanted) const;
  void append_configuration(const Configuration& wanted);
  void adopt_configuration(Index at, Configuration configuration);
  void rebuild_peers();
  void promote_learners();
  size_t ready_voters(const Configuration& wanted, uint64_t round, Index held) const;
  bool may_promote(const Progress& learner) const;
  void update_catch_up(Progress& peer);
  void drop_removed_peers();
  void step_down_if_removed();
  const Configuration& configuration() const { return configurations_.back().second; }
  // True if this node is the leader and has committed this term's no-op.
  bool is_ready() const { return role_ == Role::kLeader && commit_ >= term_start_; }
  bool change_pending() const { return configurations_.back().first > commit_; }

  // --- transfer.cpp
  void handle(DiskSpace& event) { space_ = event; }
  void handle(TransferLeadership& event);
  void continue_transfer();
  Progress* best_successor();
  void send_timeout_now(NodeId target);
  void step_down_for_stalled_disk();

  // --- snapshot.cpp
  void handle(SnapshotStaged& event);
  SnapshotDecision decide_snapshot(const SnapshotStaged& event);
  void handle(SnapshotInstalled& event);
  void handle(SnapshotInstallFailed&);
  void handle(SnapshotSent& event);
  void handle(LogCompacted& event);
  void request_snapshot(Progress& peer);

  // --- tick.cpp
  void handle(Tick&);
  void tick_follower();
  void tick_leader();
  void tick_peer(Progress& peer);
  bool has_quorum_contact() const;
  bool disk_stalled() const;

  const Options options_;
  Random random_;
  Output* out_ = nullptr;  // of the current step
  uint64_t ticks_ = 0;
  DiskSpace space_;

  // Figure 2, state on all servers.
  Term term_;
  NodeId voted_for_;
  RaftLog log_;
  Index commit_;
  Index applied_;
  Index dispatched_;  // committed entries up to here were handed to the state machine
  // Every configuration that may still be needed, with the index of its entry, newest last.
  std::vector<std::pair<Index, Configuration>> configurations_;

  Role role_ = Role::kFollower;
  NodeId leader_;
  NodeId term_leader_;             // this term's leader, even if leader_ was cleared since
  uint32_t election_elapsed_ = 0;  // ticks since the last leader contact or granted vote
  uint32_t election_timeout_ = 0;
  uint64_t promised_until_tick_ = 0;  // no votes before this tick; see Options::vote_promise_ms

  // Persistence.
  WriteTracker writes_;
  LogWrite pending_;                  // this step's write
  bool hard_state_changed_ = false;   // term or vote, in this step
  uint64_t hard_state_sequence_ = 0;  // the write that holds the current term and vote
  Index commit_written_;
  uint64_t written_tick_ = 0;     // of the last write
  bool commit_hint_due_ = false;  // no other write has carried it for a heartbeat interval
  struct Deferred {
    uint64_t sequence;
    Message message;
  };
  std::deque<Deferred> deferred_;

  // Follower.
  Index matched_;          // known to equal the leader's log; restarts at commit_ in each term
  Index ack_wanted_;       // the highest index appended or matched in this term
  Index acked_;            // acknowledged to this term's leader
  bool reverted_ = false;  // as reported by this term's leader
  uint64_t round_seen_ = 0;
  uint64_t round_echoed_ = 0;
  std::optional<SnapshotMeta> installing_;
  struct ForwardedRead {
    uint64_t token;
    uint64_t deadline_tick;
  };
  std::deque<ForwardedRead> forwarded_reads_;

  // Candidate.
  std::vector<std::pair<NodeId, bool>> votes_;
  bool own_vote_counted_ = false;
  bool election_forced_ = false;  // the leader requested this election

  // Leader.
  std::vector<Progress> peers_;
  Index term_start_;  // this term's no-op
  uint32_t heartbeat_elapsed_ = 0;
  uint64_t read_round_ = 0;
  ReadQueue reads_;
  // Proposals that are not applied yet: last index and bytes of each batch.
  std::deque<std::pair<Index, uint64_t>> unapplied_;
  uint64_t unapplied_bytes_ = 0;
  NodeId transfer_target_;
  uint32_t transfer_ticks_ = 0;
  bool timeout_now_sent_ = false;  // kTimeoutNow was sent in this term
  uint64_t fresh_round_ = 0;       // the round of the last freshness sample; see Progress
  Index fresh_commit_;
  std::vector<uint64_t> quorum_scratch_;

  // Kept across role changes, because SnapshotSent still arrives.
  std::vector<NodeId> snapshots_outstanding_;
  // Information about another member, from earlier terms and from leaders.
  struct MemberHistory {
    NodeId id;
    Index held;  // see Holding
    bool reverted;
  };
  std::vector<MemberHistory> histories_;
  Term history_term_;  // the latest term that updated histories_

  // Apply.
  std::optional<Index> apply_load_;
  bool apply_load_failed_ = false;
  std::deque<std::pair<Index, uint64_t>> applying_;  // last index and bytes of each batch
  uint64_t applying_bytes_ = 0;
};

}  // namespace kvstore::raft
