// What the node of `default` knows about the other replicas in its process.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/function_ref.hpp"
#include "controller/keyspaces/applied_catalog.hpp"
#include "node/context.hpp"
#include "node/requests/disk_reserve.hpp"

namespace kvstore::node {

// Asks any member for the version of its catalog and the states of its replicas.
inline constexpr const char* kLocalReplicasVerb = "keyspace.local";
// Tells the leader that a group has removed a replica, or no longer needs its predecessor.
inline constexpr const char* kReplicaRemovedVerb = "keyspace.removed";

// Returns true if the replica with this view has joined its group, and may therefore get requests.
bool serves_requests(const NodeView& view);

// Returns a call of kReplicaRemovedVerb that ignores its response.
ControlPtr removal_report(const std::vector<uint64_t>& replicas, uint64_t now_ms);

// The size of a replica, how far it has got, and the mode of its access rules.
struct ReplicaProgress {
  uint64_t keys = 0, bytes = 0;
  uint64_t applied_index = 0;
  uint64_t received_bytes = 0;  // of the latest snapshot
  std::string auth = "off";
  uint64_t backup_time_ms = 0;     // see Context
  uint64_t copy_bytes = 0;         // an estimate of the disk space that a copy needs
  raft::LogId last = {};           // of its log
  bool is_primary = true;          // not a standby, and not fenced
  std::string dispute = {};        // Integrity::worst()
  uint64_t quota_version = 0;      // as applied
  uint64_t directory_version = 0;  // likewise
  bool is_unified = false;
  std::string alarms = {}, one_way_link = {};  // see Health
  std::vector<raft::NodeId> reverted = {};     // the replicas that it knows to have lost entries
  bool operator==(const ReplicaProgress&) const = default;
};

// Returns "off", "observe" or "on".
const char* auth_mode_of(const AppliedReport& applied);

// Returns the problem of a keyspace that is open although `default` is not, or "".
std::string exposure_of(const Keyspace& keyspace, const ReplicaProgress& progress,
                        const AppliedReport& home);

// Why a replica cannot run.
enum class Loss : uint8_t { kMissing, kDamaged, kRepairable };

// The backup that waits on a node for a keyspace.
struct BackupReport {
  bool exists = false;
  std::string settings = "{}";  // arguments for keyspace.create, as JSON
  std::string problem = {};     // why it cannot be restored, as far as its start shows
  uint64_t time_ms = 0;         // of its data; 0: unknown
};

class LocalReplicas {
 public:
  LocalReplicas(const Context& ctx, const AppliedCatalog& catalog, const DiskReserve& reserve)
      : ctx_(ctx), catalog_(catalog), reserve_(reserve) {}

  void on_view(const NodeView& view) {
    if (replicas_[view.id].problem.empty()) replicas_[view.id].view = view;
    next_report_ms_ = 0;
  }
  void on_progress(raft::NodeId replica, const ReplicaProgress& progress) {
    if (replicas_[replica].problem.empty()) replicas_[replica].progress = progress;
  }
  // The replica has no usable files.  `problem` says why.  Its later reports are ignored.
  void on_lost(raft::NodeId replica, std::string problem, Loss loss = Loss::kMissing) {
    replicas_[replica] = {{}, {}, std::move(problem), false, loss};
  }
  // A damaged replica runs again.
  void on_found(raft::NodeId replica) { replicas_.erase(replica); }
  // A joining replica has aborted a snapshot that did not fit, or has more room now.
  void on_lacks_space(raft::NodeId replica, bool lacks) { replicas_[replica].lacks_space = lacks; }
  // `find` gets the name of a keyspace.  Only a recovery and a creation from a backup call it.
  void find_backups_with(std::function<BackupReport(const std::string&)> find) {
    find_backup_ = std::move(find);
  }
  // Passes kReplicaRemovedVerb to `submit` until the catalog has dropped the replica.  A host-only
  // node leaves that to the leader, who asks it.
  void tick(uint64_t now_ms, FunctionRef<void(ControlPtr)> submit);
  // The verb kLocalReplicasVerb.  See Reads::on_poll() for `token`.
  void describe(ControlPtr control, uint64_t token = 0) const;
  // Names the keyspaces that this node hosts but cannot serve.  Returns "" if there are none.
  std::string problem() const;
  // Says why this cluster could not take over as a whole, or has not.  Returns "" if it could.
  std::string standby_problem() const;
  // Returns Health::one_way_link() of any replica.
  std::string one_way_link() const;

 private:
  struct Local {
    std::optional<NodeView> view;  // none until it accepts requests
    ReplicaProgress progress;
    std::string problem;  // set if it is lost
    bool lacks_space = false;
    Loss loss = Loss::kMissing;
  };

  std::vector<uint64_t> removed() const;

  const Context& ctx_;
  const AppliedCatalog& catalog_;
  const DiskReserve& reserve_;

  std::map<raft::NodeId, Local> replicas_;
  uint64_t next_report_ms_ = 0;
  std::function<BackupReport(const std::string&)> find_backup_;
};

}  // namespace kvstore::node
