// One member of one Raft group: consensus, request handling and membership. All I/O goes through
// ports, and all that concerns the cluster as a whole through its Supervisor.
//
// Lifecycle: construct it from the data on disk, call supervise(), then drive it with the methods
// below. Follow each batch of calls with flush(), which performs their effects. begin_shutdown()
// and fail() stop it.
//
// Concurrency: runs on one executor (the raft thread or the simulator). Never locks or blocks.
//
// Node owns the parts that do the work (see README.md) and passes each event to them in order.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "node/auth/session_sharing.hpp"
#include "node/context.hpp"
#include "node/leases/lease_clock.hpp"
#include "node/leases/leases.hpp"
#include "node/maintenance/alarm_verbs.hpp"
#include "node/maintenance/compaction.hpp"
#include "node/maintenance/damage_control.hpp"
#include "node/maintenance/hash_comparer.hpp"
#include "node/maintenance/history_compactor.hpp"
#include "node/maintenance/log_compactor.hpp"
#include "node/maintenance/periodic_tasks.hpp"
#include "node/maintenance/snapshot_transfers.hpp"
#include "node/maintenance/verification.hpp"
#include "node/members/dialer.hpp"
#include "node/members/leadership_transfer.hpp"
#include "node/members/level_raiser.hpp"
#include "node/members/membership_manager.hpp"
#include "node/members/view_publisher.hpp"
#include "node/namespaces/namespace_verbs.hpp"
#include "node/raft_messages.hpp"
#include "node/reads/reads.hpp"
#include "node/requests/disk_reserve.hpp"
#include "node/requests/forwarder.hpp"
#include "node/requests/held_calls.hpp"
#include "node/requests/leader_check.hpp"
#include "node/requests/level_check.hpp"
#include "node/requests/proposer.hpp"
#include "node/requests/router.hpp"
#include "node/status/health.hpp"
#include "node/status/load_survey.hpp"
#include "node/status/member_stats.hpp"
#include "node/status/recent_events.hpp"
#include "node/status/status_report.hpp"

namespace kvstore::node {

// The initial state of a node.
struct Start {
  Options options;
  Identity identity;
  raft::Restored restored;
  AppliedReport applied;
  Integrity integrity = {};  // from RepairPort::save()
};

class Node {
 public:
  Node(Start start, const Ports& ports);
  ~Node();

  // ---- supervision
  // The parts through which a supervisor acts.
  struct Parts {
    Context& ctx;
    PeerDirectory& peers;
    Dialer& dialer;
    ViewPublisher& view;
    MembershipManager& manager;
    const LevelRaiser& level;
    Router& router;
    LeaderCheck& leader_check;
    Forwarder& forwarder;
    Proposer& proposer;
    HeldCalls& held;
    Reads& reads;
    DiskReserve& reserve;
  };
  Parts parts() {
    return {ctx_,          peers_,     dialer_,   view_, manager_, level_,  router_,
            leader_check_, forwarder_, proposer_, held_, reads_,   reserve_};
  }
  // Creates the supervisor as S(this, args...).  The node then dials its members, and publishes its
  // first view.  Call it once.  The result lives as long as the node.
  template <typename S, typename... Args>
  S& supervise(Args&&... args) {
    ctx_.set_supervisor(std::make_unique<S>(this, std::forward<Args>(args)...));
    on_configuration_changed();
    view_.publish();
    return static_cast<S&>(ctx_.supervisor());
  }

  // ---- time
  void tick();

  // ---- requests
  void submit(std::vector<ProposalPtr> proposals);
  void read(std::vector<ReadPtr> reads) { router_.read(std::move(reads)); }
  void control(ControlPtr control);
  // `store` must stay valid while the node is driven.
  void share_sessions(SessionStore* store) { sessions_.set_store(store); }

  // ---- transport
  void on_message(raft::NodeId from, const SharedBytes& payload);
  void on_connected(raft::NodeId peer);
  void on_disconnected(raft::NodeId peer);
  void on_peer_writable(raft::NodeId peer, Lane lane);
  // A handshake passed validate_handshake(). `dialed` is kNoNode for an incoming connection.
  void on_handshake(const wire::Handshake& handshake, raft::NodeId dialed = raft::kNoNode);

  // ---- storage
  void on_persisted(uint64_t sequence);
  void on_loaded(raft::EntriesLoaded loaded);
  void on_applied(const AppliedReport& report);
  void on_state_synced(raft::LogId durable);
  // Reports the free disk space, and how much of it the stores need. While any member has less
  // than Options::disk_reserve_bytes available, the leader rejects requests that may grow the state
  // with NO_SPACE.
  void on_disk_space(uint64_t free_bytes, uint64_t needed_bytes = 0);
  // Reports the size of the state store's files.
  void on_state_bytes(uint64_t bytes) { status_.set_state_bytes(bytes); }

  // See Context::backup_time_ms().
  void on_backup_times(wire::BackupTimes times) { ctx_.set_backup_times(std::move(times)); }
  // Reports the hash of the state immediately after a Checkpoint was applied.
  void on_state_hash(const kv::StateHash& hash);
  // The same for a Checkpoint of a part.
  void on_part_hash(const kv::StateHash& hash) { verification_.on_part_hash(hash); }
  // The state at the Checkpoint with this index could not be hashed.
  void on_hash_failed(uint64_t index);

  // ---- damage
  // A read outside of the apply has failed.  The caller has reported that to its client.
  void on_failed_read(const Status& why);
  void on_findings(const Findings& found);
  // Damage keeps an entry from being applied.  The later ones are skipped, up to a mend.
  void on_apply_blocked(uint64_t index, const Status& why);
  // The state was replaced, or an attempt has failed.  on_applied() follows.
  void on_mended(const Status& outcome);
  // The state of a member without peers no longer follows from its log, because of damage.
  void on_state_diverged() { damage_.on_state_diverged(); }
  // The skipped entries are being applied.
  void on_apply_resumed() { damage_.on_state_replaced(); }
  // Reports which file that receives writes has lost its name, or "" if they are back.
  void on_lost_files(const std::string& problem);

  // ---- snapshots
  // OK: the peer installed it.  TIMEOUT or BUSY: it may still install it, or an earlier one.
  void on_snapshot_sent(raft::NodeId peer, Code code, raft::LogId last);
  // `decided` is called with OK once the snapshot is installed or not needed, else with the reason.
  void on_snapshot_staged(raft::SnapshotStaged staged, const wire::ClusterId& cluster,
                          std::unique_ptr<StagedSnapshot> snapshot,
                          std::function<void(Status)> decided);
  void on_snapshot_installed(const raft::SnapshotMeta& meta, const AppliedReport& report);

  // This node's removal from its cluster is committed. It refuses all requests from now on. The
  // node calls this itself when its log or a peer says so.
  void on_removed();

  // Sets the addresses of this node's front ends, once they are listening.
  void set_api_addresses(std::vector<std::pair<std::string, std::string>> addresses);

  // Replaces Options::history.  The limits of the second function take precedence while it has any.
  void set_history_limits(const HistoryLimits& limits);
  void override_history_limits(const std::optional<HistoryLimits>& limits);

  // Sends a request without effect to a member. Calls `on_response` if it responds in time.
  void ping(raft::NodeId member, uint64_t deadline_ms, std::function<void()> on_response);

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
  // Calls fail() and notifies the observer. For errors that the node detects itself.
  void stop_for(const Status& why);
  bool failed() const { return ctx_.failed(); }

  const raft::RaftNode& raft() const { return ctx_.raft(); }
  const Membership& membership() const { return ctx_.membership(); }
  const Identity& identity() const { return ctx_.identity(); }
  const Counters& counters() const { return ctx_.counters(); }
  const Integrity& integrity() const { return ctx_.integrity(); }
  const Options& options() const { return ctx_.options(); }
  uint64_t forwarded_requests() const { return router_.forwarded_requests(); }  // from other nodes
  uint64_t lease_until_ms() const { return reads_.lease_until_ms(); }
  uint64_t state_age_ms() const { return reads_.state_age_ms(); }
  const LeaseClock& lease_clock() const { return leases_.clock(); }
  const AppliedReport& applied() const { return ctx_.applied(); }
  uint64_t backup_time_ms() const { return ctx_.backup_time_ms(); }
  raft::LogId state_durable() const { return log_.state_durable(); }
  uint64_t free_bytes() const { return reserve_.free_bytes(); }  // UINT64_MAX: unknown
  QuotaUsage quota_usage() const { return status_.quota_usage(); }
  bool is_alone() const { return ctx_.is_alone(); }
  bool is_installing_snapshot() const { return ctx_.installing(); }
  const Health& health() const { return health_; }
  // Includes the remedy.  Empty if there is a leader.
  std::string why_no_leader() const { return health_.missing_leader().why; }
  // Returns true if this node has no cluster, but a peer has one or rejects this node.
  bool is_outside_cluster() const;
  // Returns false if this node can only join an existing cluster.
  bool may_found_cluster() const { return ctx_.supervisor().may_found(); }

 private:
  void add_verbs();
  bool accepts_cluster(const wire::ClusterId& cluster);
  bool accepts_messages_of(raft::NodeId from);
  bool process_output();
  bool may_write(const raft::LogWrite& write);
  void count_unapplied_bytes();
  void record_applied(const AppliedReport& report);
  void on_role_changed();
  void on_configuration_changed();
  void fail_waiting(Code code, const std::string& message);

  // Each part uses only parts above it.
  Context ctx_;
  MembershipManager manager_;
  PeerDirectory peers_{ctx_.ports().transport};
  ViewPublisher view_{ctx_, peers_};
  Dialer dialer_{ctx_, peers_};

  HeldCalls held_;
  Forwarder forwarder_{ctx_};
  LevelCheck level_check_{ctx_, peers_};
  DiskReserve reserve_{ctx_};
  Proposer proposer_{ctx_, level_check_, reserve_, forwarder_, held_};
  Reads reads_{ctx_};
  RaftMessages messages_{ctx_, reads_};
  LeaderCheck leader_check_{ctx_, reads_, forwarder_, held_};
  Leases leases_{ctx_, proposer_, leader_check_, forwarder_, held_};
  NamespaceVerbs namespaces_{ctx_, proposer_, leader_check_, forwarder_, held_};

  LeadershipTransfer transfer_{ctx_};
  LevelRaiser level_{ctx_, level_check_, proposer_, view_};

  CompactionPolicy compaction_{ctx_.options().trailing_entries, ctx_.options().trailing_bytes};
  LogCompactor log_{ctx_, compaction_, reserve_, held_};
  SnapshotTransfers snapshots_{ctx_, compaction_};
  HistoryCompactor history_{ctx_, peers_, proposer_, reserve_};
  HashComparer hashes_{ctx_, proposer_, forwarder_};
  Verification verification_{ctx_, proposer_, forwarder_, std::bind_front(&Node::stop_for, this)};
  AlarmVerbs alarms_{proposer_};
  PeriodicTasks tasks_{ctx_, proposer_};
  SessionSharing sessions_{ctx_, forwarder_};

  Health health_{ctx_, peers_, reserve_, reads_};
  StatusReport status_{ctx_, peers_, reserve_, health_, forwarder_};
  MemberStats stats_{ctx_, forwarder_};
  LoadSurvey load_{ctx_, leader_check_, forwarder_};
  RecentEvents events_{ctx_};
  Router router_{ctx_, level_check_, proposer_, reads_, forwarder_, leader_check_};
  DamageControl damage_{ctx_,  router_, forwarder_,
                        held_, log_,    std::bind_front(&Node::stop_for, this)};

  bool drops_log_writes_ = false;  // see may_write()
  raft::NodeId known_leader_;
  HistoryLimits configured_history_ = ctx_.options().history;
  std::optional<HistoryLimits> overriding_history_;
};

}  // namespace kvstore::node
