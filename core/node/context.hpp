// State shared by all parts of a node: options, ports, the Raft state machine and the applied
// progress.
//
// The context knows none of the parts, so a test can run any part on a context with fake ports.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "kv/auth/rules.hpp"
#include "kv/records/catalog_record.hpp"
#include "node/options.hpp"
#include "node/ports.hpp"
#include "node/supervisor.hpp"
#include "raft/raft_node.hpp"
#include "wire/backup_status.hpp"

namespace kvstore::kv {
class StateMachine;
struct MirrorState;
}  // namespace kvstore::kv

namespace kvstore::node {

// The state machine's progress after applying a batch.
struct AppliedReport : kv::Progress {
  // Moves the pending lease changes out of `machine`. The caller fills in `bytes`.
  static AppliedReport of(kv::StateMachine* machine);

  raft::Index index;
  uint64_t bytes = 0;  // written since the last report
  kv::LeaseChanges leases;
  kv::auth::RulesPtr rules = nullptr;                       // null: there are none
  kv::CatalogRecordPtr catalog = nullptr;                   // likewise
  std::shared_ptr<const kv::MirrorState> mirror = nullptr;  // null: a primary
  uint64_t base_bytes = 0;                                  // see StateMachine::base_bytes()
  raft::Index skipped = {};                                 // see raft::Applied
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
  uint64_t appended_bytes = 0;  // of log entries
  uint64_t failed_read_indexes = 0;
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

inline constexpr const char* kLostFiles = "its files were deleted, moved or unmounted: ";

// What Verification and DamageControl know about this member.  Empty texts: nothing is wrong.
struct Integrity {
  uint64_t verified_time_ms = 0;  // the Unix time of the last pass without a problem; 0: none
  std::string problem;            // of the last pass
  std::string damage;             // confirmed, and what is done about it
  std::string lost_files;         // once it is set, the member accepts no writes
  bool is_mending = false;
  std::map<std::string, std::string> of_others;  // on the leader: their worst(), by name

  // Only the leader knows these two of other members.
  std::string problem_of(const std::string& name) const {
    const auto found = of_others.find(name);
    return found != of_others.end() ? found->second : "";
  }
  bool lacks_files(const std::string& name) const {
    return problem_of(name).starts_with(kLostFiles);
  }
  // Returns the most urgent of the texts.
  const std::string& worst() const {
    return !lost_files.empty() ? lost_files : !damage.empty() ? damage : problem;
  }
};

class Context {
 public:
  Context(Options options, Identity identity, raft::Restored restored, const AppliedReport& applied,
          const Ports& ports);

  const Options& options() const { return options_; }
  const Ports& ports() const { return ports_; }
  Supervisor& supervisor() const { return *supervisor_; }
  const raft::RaftNode& raft() const { return raft_; }
  const Membership& membership() const { return membership_; }  // of raft().configuration()
  const AppliedReport& applied() const { return applied_; }     // without the lease changes
  // The compacted revision before the last compaction, if this process has applied one.
  uint64_t earlier_compaction() const { return earlier_compaction_; }
  // The Unix time of the newest backup that a running agent has stored, by the status keys
  // in this store; 0: none.  Those in `default` also concern the other keyspaces.
  uint64_t backup_time_ms(const wire::ClusterId& of) const {
    const auto found = backup_times_.find(wire::cluster_id_text(of));
    return found != backup_times_.end() ? found->second : 0;
  }
  uint64_t backup_time_ms() const { return backup_time_ms(identity_.cluster); }
  const Identity& identity() const { return identity_; }
  Identity& mutable_identity() { return identity_; }
  const Counters& counters() const { return counters_; }
  Counters& counters() { return counters_; }
  const Integrity& integrity() const { return integrity_; }
  Integrity& integrity() { return integrity_; }

  uint64_t now_ms() const { return ports_.clock->now_ms(); }
  bool leads() const { return raft_.role() == raft::Role::kLeader; }
  // No other node has a replica.
  bool is_alone() const { return raft_.configuration().members.size() == 1 && !is_host_only_; }
  // An empty node cannot have acknowledged anything, regardless of node.json.
  bool is_empty() const;
  // It is a member outside of Raft.  Its state is only a copy of a few records.
  bool is_host_only() const { return is_host_only_; }
  bool installing() const { return installing_; }  // a snapshot is replacing the state and the log
  bool draining() const { return draining_; }      // the node is shutting down
  bool removed() const { return removed_; }        // from its cluster, which is permanent
  bool failed() const { return !failure_.ok(); }
  const Status& failure() const { return failure_; }

  // Steps Raft, unless the node has failed. The effects collect in output() until the next flush.
  void step(raft::Event event);
  raft::Output& output() { return output_; }

  // Callers must respect the size limits. An oversized message would be rejected, or close the
  // connection, on every retry.
  Status send(raft::NodeId to, Lane lane, std::vector<wire::EncodedMessage> messages) const;
  // Sends one message on the lane for requests and responses.
  Status send_frame(raft::NodeId to, std::string frame) const;

  void set_applied(const AppliedReport& report);
  void set_supervisor(std::unique_ptr<Supervisor> next) { supervisor_ = std::move(next); }
  void set_membership(Membership membership) {
    membership_ = std::move(membership);
    is_host_only_ = membership_.is_host_only(identity_.id);
  }
  void set_history_limits(const HistoryLimits& limits) { options_.history = limits; }
  void set_backup_times(wire::BackupTimes times) { backup_times_ = std::move(times); }
  void set_installing(bool installing) { installing_ = installing; }
  void set_draining() { draining_ = true; }
  void set_removed() { removed_ = true; }
  void set_failure(Status why) { failure_ = std::move(why); }

 private:
  Options options_;
  const Ports ports_;
  std::unique_ptr<Supervisor> supervisor_ = std::make_unique<Supervisor>();
  Identity identity_;
  raft::RaftNode raft_;
  raft::Output output_;
  Membership membership_;
  AppliedReport applied_;
  Counters counters_;
  Integrity integrity_;
  uint64_t earlier_compaction_ = 0;
  wire::BackupTimes backup_times_;
  bool is_host_only_ = false;
  bool installing_ = false;
  bool draining_ = false;
  bool removed_ = false;
  Status failure_;
};

// Returns the first number for requests to other nodes. It is far from the numbers used before a
// restart, so that late responses do not match new requests.
uint64_t first_number(uint64_t seed, Clock* clock);

}  // namespace kvstore::node
