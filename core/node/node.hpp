// One cluster node: consensus, request handling and membership. All I/O goes through ports.
//
// Lifecycle: construct it from the data on disk, then drive it with the methods below. Follow each
// batch of calls with flush(), which performs their effects. begin_shutdown() and fail() stop it.
// Concurrency: runs on one executor (the raft thread or the simulator). Never locks or blocks.
//
// Source files:
//   node.cpp             turns events into Raft steps, and Raft output into port calls
//   node_admission.cpp   adding members
//   node_bootstrap.cpp   creating or finding a cluster
//   node_control.cpp     control verbs
//   node_hash.cpp        comparing member states
//   node_history.cpp     history compaction
//   node_joining.cpp     automatic membership changes
//   node_leases.cpp      leases
//   node_level.cpp       the feature level
//   node_membership.cpp  handshakes and dialling
//   node_reads.cpp       reads
//   node_requests.cpp    proposals and forwarding
//   node_snapshot.cpp    the verb admin.snapshot
//   node_space.cpp       the disk reserve
//   node_status.cpp      status and health reports
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "node/apply_delay.hpp"
#include "node/bootstrap.hpp"
#include "node/compaction.hpp"
#include "node/forward_table.hpp"
#include "node/freshness.hpp"
#include "node/history_retention.hpp"
#include "node/leadership_clock.hpp"
#include "node/lease_clock.hpp"
#include "node/log_clock.hpp"
#include "node/membership_manager.hpp"
#include "node/options.hpp"
#include "node/peer_directory.hpp"
#include "node/ports.hpp"
#include "node/proposal_table.hpp"
#include "node/read_table.hpp"
#include "node/state_hashes.hpp"
#include "raft/raft_node.hpp"

namespace kvstore::kv {
class StateMachine;
}

namespace kvstore::node {

// The state machine's progress after applying a batch.
struct AppliedReport {
  // Moves the pending lease changes out of `machine`. The caller fills in `bytes`.
  static AppliedReport of(kv::StateMachine* machine);

  raft::Index index;
  uint64_t revision = 0;
  uint64_t newest_time_ms = 0;
  uint64_t open_uploads = 0;
  uint64_t oldest_upload_ms = 0;
  uint64_t compacted_revision = 0;
  uint64_t oldest_change = 1;
  uint64_t history_bytes = 0;
  uint32_t feature_level = kv::kFeatureLevelMin;
  uint64_t bytes = 0;  // written since the last report
  kv::LeaseChanges leases;
};

// The initial state of a node.
struct Start {
  Options options;
  Identity identity;
  raft::Restored restored;
  AppliedReport applied;
  wire::ClusterId new_cluster{};  // the id to use if this node creates a cluster
};

// Rejected lease requests, by reason.
struct LeaseRefusals {
  uint64_t not_found = 0;
  uint64_t exists = 0;
  uint64_t too_many = 0;
  uint64_t invalid = 0;
};

struct Counters {
  uint64_t proposals = 0;
  uint64_t reads = 0;
  uint64_t lease_reads = 0;      // reads served under the leader lease
  uint64_t too_stale_reads = 0;  // rejected
  uint64_t forwarded = 0;
  uint64_t leader_changes = 0;
  uint64_t snapshots_sent = 0;
  uint64_t snapshots_installed = 0;
  uint64_t messages_dropped = 0;   // malformed or from another cluster
  uint64_t state_divergences = 0;  // hash comparisons that found a mismatch
  // Counted while this node is the leader.
  uint64_t leases_granted = 0;
  uint64_t leases_revoked = 0;
  uint64_t lease_keepalives = 0;
  LeaseRefusals lease_refusals;  // lease.* requests
};

class Node {
 public:
  Node(Start start, const Ports& ports);
  ~Node();

  // ---- time
  void tick();

  // ---- requests
  void submit(std::vector<ProposalPtr> proposals);
  void read(std::vector<ReadPtr> reads);
  void control(ControlPtr control);

  // ---- transport
  void on_message(raft::NodeId from, const SharedBytes& payload);
  void on_connected(raft::NodeId peer);
  void on_disconnected(raft::NodeId peer);
  void on_peer_writable(raft::NodeId peer, Lane lane);
  // Either side rejected the handshake. `dialed` is the id that this node dialled.
  void on_rejected(const Status& why, raft::NodeId dialed = raft::kNoNode, bool by_peer = true);
  // A handshake passed validate_hello(). `dialed` is kNoNode for an incoming connection.
  void on_hello(const wire::Hello& hello, raft::NodeId dialed = raft::kNoNode);
  // After a handshake for which claims_us() is true, the node rejects requests and transfers
  // leadership for kForeignClaimMs. The claim is ignored if members of this cluster hold most of
  // the other cluster's addresses, because that cluster can never serve again.
  static constexpr uint64_t kForeignClaimMs = 60'000;
  void on_foreign_hello(const wire::Hello& hello);

  // ---- storage
  void on_persisted(uint64_t sequence);
  void on_loaded(raft::EntriesLoaded loaded);
  void on_applied(const AppliedReport& report);
  void on_state_synced(raft::LogId durable);
  // Reports the free disk space. While any member has less than Options::disk_reserve_bytes, the
  // leader rejects requests that may grow the state with NO_SPACE.
  void on_disk_space(uint64_t free_bytes);

  // Reports the hash of the state immediately after a Checkpoint was applied.
  void on_state_hash(const kv::StateHash& hash);

  // ---- snapshots
  // OK: the peer installed it.  TIMEOUT or BUSY: it may still install it, or an earlier one.
  void on_snapshot_sent(raft::NodeId peer, Code code, raft::LogId last);
  // `decided` is called with OK once the snapshot is installed or not needed, else with the reason.
  void on_snapshot_staged(raft::SnapshotStaged staged, const wire::ClusterId& cluster,
                          std::unique_ptr<StagedSnapshot> snapshot,
                          std::function<void(Status)> decided);
  void on_snapshot_installed(const raft::SnapshotMeta& meta, const AppliedReport& report);

  // Sets the addresses of this node's front ends, once they are listening.
  void set_api_addresses(std::vector<std::pair<std::string, std::string>> addresses);

  // Performs the effects of all calls since the last flush().
  void flush();

  // Transfers leadership and rejects new requests with CLOSED.
  void begin_shutdown();
  // Returns true if no client request is pending, and this node is either not the leader or the
  // only voter.
  bool may_stop() const;
  // Stops the node, for example after a disk failure or corruption. Pending requests fail, and
  // later calls have no effect.
  void fail(const Status& why);
  bool failed() const { return !failure_.is_ok(); }

  const raft::RaftNode& raft() const { return *raft_; }
  const Membership& membership() const { return membership_; }
  const Identity& identity() const { return identity_; }
  const Counters& counters() const { return counters_; }
  const Options& options() const { return options_; }
  uint64_t forwarded_requests() const { return forwarded_requests_; }  // from other nodes
  uint64_t lease_until_ms() const { return lease_.until_ms(); }
  const LeaseClock& lease_clock() const { return lease_clock_; }
  const AppliedReport& applied() const { return applied_; }
  raft::LogId state_durable() const { return state_durable_; }
  uint64_t free_bytes() const { return free_bytes_; }  // UINT64_MAX: unknown

 private:
  // node.cpp
  void step(raft::Event event);
  // Calls fail() and notifies the observer. For errors that the node detects itself.
  void stop_for(const Status& why);
  bool carry_out();
  void send_messages(std::vector<raft::Message> messages);
  void apply(std::vector<raft::Entry> committed);
  void compact_log(bool keep_tail = true);
  raft::Index follow_peers();
  void send_snapshot(raft::NodeId peer);
  void on_role_changed();
  void on_configuration_changed();
  void publish_view();
  void maybe_sync_state(uint64_t now_ms);
  void sync_state(uint64_t now_ms);
  void maybe_save_holdings(uint64_t now_ms);
  void maybe_sweep_uploads(uint64_t now_ms);

  // node_requests.cpp
  Status refusal() const;
  bool leads() const { return raft_->role() == raft::Role::kLeader; }
  void propose_local(std::vector<ProposalPtr> proposals);
  void forward(ForwardTable::Request request);
  Status send_to(raft::NodeId to, Lane lane, std::vector<wire::EncodedMessage> messages);
  Status send_frame(raft::NodeId to, std::string frame);
  void send_request(raft::NodeId to, std::string frame, uint64_t number);
  void pause_after_refusal(raft::NodeId from, Code code);
  void resubmit_waiting();
  void on_forward_request(raft::NodeId from, const SharedBytes& payload);
  void on_control_request(raft::NodeId from, const SharedBytes& payload);
  bool reserve_forwarded(uint64_t bytes);
  void respond(raft::NodeId to, std::string frame);

  // node_reads.cpp
  void read_stale(ReadPtr read);
  bool lease_holds(uint64_t now_ms) const;
  std::optional<uint64_t> staleness_ms(uint64_t now_ms) const;
  void ask_reads();
  void publish_local_reads();

  // node_space.cpp
  std::string members_low_on_space() const;
  uint64_t history_bytes_max() const;
  bool enforce_disk_reserve(std::vector<ProposalPtr>* proposals);

  // node_level.cpp
  bool cluster_is_new() const;
  uint32_t supported_by_all() const;
  void maybe_raise_level();
  void on_level(uint32_t level);
  Status check_level(uint32_t level) const;
  Status check_supported(const Proposal& proposal) const;
  void refuse_unsupported(std::vector<ProposalPtr>* proposals);
  uint64_t payload_bytes_max(uint32_t level) const;
  void limit_appends();

  // node_membership.cpp
  bool accept_cluster_of(raft::NodeId from);
  bool adopt(const wire::ClusterId& cluster);
  void redial_admitted(uint64_t now_ms);
  void refresh_dialing();
  void dial_listed(std::map<raft::NodeId, std::string>* wanted) const;
  void search_members(uint64_t now_ms);
  void correct_addresses();
  bool has_replaced(const wire::Hello& hello) const;
  void check_foreign_claim(uint64_t now_ms);

  // node_bootstrap.cpp
  bool is_empty() const;
  void seek_cluster(uint64_t now_ms);
  void create_cluster(const std::vector<MemberInfo>& voters);

  // node_joining.cpp
  void bind_joining_node(const wire::Hello& hello);
  void remove_silent(uint64_t now_ms);
  void control_moved(ControlPtr control);

  // node_control.cpp
  void execute(ControlPtr control);
  void control_remove(ControlPtr control);
  void control_transfer(ControlPtr control);
  void settle_removals();
  void check_transfer();
  void start_leadership_transfer();
  // The condition that a change of voters waits for.
  struct VoterCheck {
    bool force = false;
    const char* remedy = "start the others first";
    // The round that the voters must acknowledge (0: not started), and the index that their logs
    // must reach.
    uint64_t round = 0;
    raft::Index held;
    uint64_t deadline_ms = 0;
  };
  Status check_voters(const raft::Configuration& wanted, VoterCheck* check) const;
  void finish_edit(ControlPtr control, const Status& status);

  // node_admission.cpp
  // A cluster.add request, with its deadline for the node to reach its role.
  struct AddCall {
    ControlPtr control;
    Admission admission;
    uint64_t role_deadline_ms = 0;
  };
  void control_add(ControlPtr control);
  void admit(AddCall call);
  void check_moves(uint64_t now_ms);
  Obstacle obstacle_of(const std::string& name) const;

  // node_hash.cpp
  struct HashComparison;
  void control_hash(ControlPtr control);
  void control_hash_at(ControlPtr control);
  void compare_hashes(const ProposalOutcome& checkpoint);
  void ask_member(raft::NodeId member, ControlPtr control);
  void finish_comparison(HashComparison* comparison);
  void end_comparison(Code code, const std::string& message);

  // node_history.cpp
  HistoryState history_state() const;
  void maybe_compact_history();
  void control_compact(ControlPtr control);
  void control_bump(ControlPtr control);

  // node_snapshot.cpp
  void control_snapshot(ControlPtr control);
  void settle_snapshot_calls();

  // node_leases.cpp
  void apply_leases(const kv::LeaseChanges& changes);
  void maybe_begin_leases();
  void maybe_end_leases(uint64_t now_ms);
  void end_leases(std::vector<kv::LeaseRef> due, uint64_t deadline_ms);
  void on_end_answered(const std::vector<kv::LeaseRef>& due, raft::Term term,
                       const ProposalOutcome& outcome);
  void refuse_lease_call(ControlPtr control, const Status& why);
  void propose_internal(const kv::Command& command, uint64_t deadline_ms,
                        std::function<void(ProposalOutcome&&)> done);
  uint64_t hold_call(ControlPtr control, Status late = {});
  ControlPtr take_call(uint64_t number);
  void expire_held_calls(uint64_t now_ms);
  void fail_held_calls(Code code, const std::string& message);
  void confirm_leading(ControlPtr control, void (Node::*serve)(ControlPtr));
  void redirect_to_leader(ControlPtr call);
  void execute_lease(ControlPtr control);
  uint64_t choose_lease_id();
  void control_lease_grant(ControlPtr control);
  void control_lease_revoke(ControlPtr control);
  void revoke_lease(uint64_t number, uint64_t id, uint64_t deleted);
  void control_lease_keepalive(ControlPtr control);
  void control_lease_list(ControlPtr control);
  void control_lease_get(ControlPtr control);

  // node_status.cpp
  std::string slow_disk() const;
  std::string missing_quorum() const;
  struct MissingLeader {
    std::string check;  // name of the failing health check
    std::string why;    // includes the remedy; empty if there is a leader
  };
  MissingLeader missing_leader() const;
  void log_missing_leader(const std::string& why, uint64_t now_ms);
  void control_health(ControlPtr control);
  void control_status(ControlPtr control);
  std::string status_json(const std::string& leaders_members) const;
  nlohmann::ordered_json members_json() const;

  Options options_;
  Identity identity_;
  Ports ports_;
  std::unique_ptr<raft::RaftNode> raft_;
  raft::Output out_;
  Membership membership_;

  ProposalTable proposals_;
  ApplyDelay apply_delay_;
  ReadTable reads_;
  LeadershipClock lease_;
  Freshness freshness_;
  ForwardTable forwards_;
  PeerDirectory peers_;
  Bootstrap bootstrap_;
  wire::ClusterId new_cluster_;
  uint64_t cluster_heard_ms_ = 0;  // when an empty node last had a leader or joined a cluster
  std::string no_cluster_;         // why an empty node has no cluster yet
  SilentMembers silent_{options_.step_ms_max};
  bool removes_silent_ = false;  // a removal is in progress
  bool member_missing_ = false;  // at the last check
  bool searching_ = false;       // for missing members, at every known address
  uint64_t last_search_ms_ = 0;
  MembershipManager manager_;
  std::vector<AddCall> moves_;  // wait for the member to respond at its new address
  CompactionPolicy compaction_;
  HistoryRetention retention_;
  bool compaction_proposed_ = false;
  LeaseClock lease_clock_{options_.step_ms_max};
  raft::Term leases_led_in_;  // the term in which lease_clock_ started
  uint64_t lease_ends_in_flight_ = 0;
  uint64_t lease_seed_;
  // Requests whose result comes from another thread. They are kept here so that a shutdown or their
  // deadline can fail them.
  struct HeldCall {
    ControlPtr control;
    Status late;  // the error at the deadline; OK if the awaited operation has its own timeout
  };
  std::map<uint64_t, HeldCall> held_calls_;
  uint64_t last_held_call_ = 0;
  // An admin.snapshot request: its key in held_calls_, and the state that must become durable.
  struct SnapshotCall {
    uint64_t number = 0;
    raft::LogId at;
    uint64_t revision = 0;
  };
  std::vector<SnapshotCall> snapshot_calls_;
  StateHashes hashes_;
  std::shared_ptr<HashComparison> comparison_;

  AppliedReport applied_;
  raft::LogId state_durable_;
  uint32_t level_proposed_ = 0;  // level of the RaiseLevel in flight; 0: none
  uint64_t last_token_;          // for read index requests; differs after every restart
  LogClock log_clock_;
  raft::NodeId known_leader_;
  bool dialing_stale_ = true;
  bool view_unsettled_ = false;            // published while a configuration was not committed
  std::vector<raft::NodeId> unreachable_;  // reported to Raft at the next flush

  bool sync_running_ = false;
  uint64_t compacted_ms_ = 0;  // when the log was last compacted as far as possible
  uint64_t last_sync_ms_ = 0;
  uint64_t unsynced_bytes_ = 0;
  raft::Index synced_index_;
  uint64_t last_sweep_ms_ = 0;
  std::vector<raft::Holding> saved_holdings_;
  uint64_t holdings_saved_ms_ = 0;
  uint64_t last_greeting_ms_ = 0;
  uint64_t next_resubmit_ms_ = 0;
  std::string no_leader_;  // the reason at the last tick, and when it last changed
  uint64_t no_leader_since_ms_ = 0;
  bool no_leader_logged_ = false;

  std::function<void(Status)> install_decided_;

  // A request that waits for a leadership transfer.
  struct Transfer {
    ControlPtr control;
    raft::NodeId target;
    std::string name;
  };
  Transfer transfer_;

  // Requests in progress that other nodes forwarded here. They may complete on other threads, so
  // the budget is released on the executor, where respond() also runs.
  uint64_t forwarded_requests_ = 0;
  uint64_t forwarded_bytes_ = 0;

  uint64_t free_bytes_ = UINT64_MAX;
  bool space_low_ = false;
  raft::Index last_deletion_;  // proposed while a disk was nearly full
  uint64_t last_deletion_ms_ = 0;
  uint64_t free_before_deletions_ = 0;

  bool draining_ = false;
  Status failure_;
  std::string foreign_;
  uint64_t foreign_until_ms_ = 0;
  Counters counters_;
};

}  // namespace kvstore::node
