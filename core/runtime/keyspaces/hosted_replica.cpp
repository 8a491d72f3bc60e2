#include "runtime/keyspaces/hosted_replica.hpp"

#include <algorithm>
#include <utility>

#include "base/log.hpp"
#include "base/log_scope.hpp"
#include "kv/mirror/state.hpp"
#include "runtime/clock.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kRetireWaitMs = 1'000;
constexpr uint64_t kProgressIntervalMs = 250;

}  // namespace

ReplicaOptions replica_options(const ReplicaOptions& home, const Keyspace& keyspace,
                               const std::string& folder) {
  ReplicaOptions options = home;
  options.data_dir = folder;
  options.keyspace = keyspace.name;
  options.group = keyspace.group;
  options.node.raft.entry_cache_bytes = options.cache_share(home.node.raft.entry_cache_bytes);
  // A user of a keyspace sees only its series.  Those of the process need a user of `default`.
  options.metrics = nullptr;
  options.metrics_text = [] { return std::string(); };
  options.auth.inherited_mode = keyspace.auth_mode;
  if (keyspace.auth_mode != kv::auth::Mode::kOff)
    options.auth.root_password_hash = keyspace.root_password_hash;
  return options;
}

void log_not_salvaged(const std::string& keyspace, const Status& why) {
  KVS_LOG(kError, "keyspace", "keyspace '{}' cannot be salvaged on this node: {}", keyspace,
          why.message());
}

HostedReplica::HostedReplica(const Replica::Process& process, ReplicaOptions options,
                             raft::NodeId id, const TopologyPtr& topology, Report report)
    : options_(std::move(options)),
      id_(id),
      report_(std::move(report)),
      replica_(adapt(process)),
      link_(id, topology, process.peers, &replica_.raft_thread()) {}

HostedReplica::~HostedReplica() {
  const LogScope scope(&options_.keyspace);
  replica_.stop_serving();
  replica_.stop_threads();
  replica_.release();
  replica_.close();
}

Replica::Process HostedReplica::adapt(Replica::Process process) {
  process.options = &options_;
  process.peer_metrics = nullptr;
  process.stop_step = &stop_step_;
  process.fatal = std::bind_front(&HostedReplica::on_fatal, this, process.fatal);
  process.contain = std::bind_front(&HostedReplica::contain, this, process.contain);
  process.on_view = std::bind_front(&HostedReplica::on_view, this);
  process.save_identity = [](const Identity&) { return Status(); };  // the catalog has it
  process.after_round = std::bind_front(&HostedReplica::after_round, this);
  return process;
}

Status HostedReplica::start(const KeyringFile& keys, const std::vector<ApiUse>& apis,
                            bool salvages) {
  const LogScope scope(&options_.keyspace);
  salvages_ = salvages;
  Status status = replica_.claim(/*is_fresh=*/false, /*restores=*/false);
  if (status.ok()) status = replica_.open(keys);
  if (status.ok())
    status = replica_.start({.salvages = salvages, .link = &link_, .owner = weak_from_this()});
  if (!status.ok()) return status;
  for (const ApiUse& use : apis)
    frontends_.emplace_back(std::make_unique<Engine::Frontend>(use.name))
        ->attach(replica_.engine());
  return Status();
}

void HostedReplica::retire(const Status& why) {
  replica_.engine()->retire();
  replica_.fail(why);
  // Without this wait, the requests would only learn that "the node is stopping".
  auto has_failed = std::make_shared<std::atomic<bool>>(false);
  replica_.post([has_failed](Node&) { *has_failed = true; });
  wait_until(kRetireWaitMs, [&] { return has_failed->load(); });
  replica_.cancel_streams();
  replica_.cancel_snapshots();
}

void HostedReplica::on_topology(TopologyPtr topology) {
  replica_.raft_thread().post([this, next = std::move(topology)] { link_.on_topology(next); });
}

void HostedReplica::on_frames(Frames frames) {
  replica_.raft_thread().dispatch([this, batch = std::move(frames)] {
    for (const auto& [node, frame] : batch) link_.on_frame(node, frame);
  });
}

void HostedReplica::on_disk_use(uint64_t free_bytes, const Replica::DiskPressure& pressure) {
  disk_use_.free_bytes = free_bytes;
  if (disk_reports_++ % DiskMonitor::kRoundsPerWalk == 0)
    disk_use_.used_bytes = {used_bytes_of(folder() + "/log"), used_bytes_of(folder() + "/state")};
  state_bytes_ = disk_use_.used_bytes[1];
  replica_.on_disk_use(disk_use_, pressure);
}

bool HostedReplica::contain(const StoredLog::Contain& quarantine, const Status& why) {
  if (salvages_) return false;
  // Stop voting and serving before doing anything that may block on the disk.
  replica_.post([why](Node& node) { node.fail(why); });
  if (!quarantine(why)) return false;
  has_failed_ = true;
  return true;
}

void HostedReplica::on_fatal(const FatalFn& stop_process, const Status& why) {
  if (replica_.process().contain(why)) return;
  if (!salvages_) return stop_process(in_keyspace(options_.keyspace, why));
  std::call_once(first_failure_, [&] {
    log_not_salvaged(options_.keyspace, why);
    failure_ = why;
    has_failed_ = true;
  });
}

void HostedReplica::on_view(const NodeView& view) {
  replica_.publish(view);
  serves_ = serves_requests(view);
  // A removed replica gets no more changes.  Its watchers must go to another node.
  if (view.removed) replica_.cancel_streams();
  unreported_ = view;
}

// keyspace.create responds once the replicas have reported.  They must accept requests by then.
void HostedReplica::after_round(const Node& node) {
  const AppliedReport& applied = node.applied();  // the gate's own rules may be ahead of these
  const bool has_view =
      unreported_ && !replica_.engine()->gate().awaits_administrator(*applied.rules);
  const uint64_t now_ms = replica_.process().clock->now_ms();
  if (!has_view && now_ms < next_progress_ms_) return;
  next_progress_ms_ = now_ms + kProgressIntervalMs;
  // The files may have garbage, and the data may be compressed.
  const uint64_t data_bytes = applied.stored_bytes + applied.history_bytes;
  uint64_t copy_bytes = std::min(state_bytes_.load(), data_bytes);
  // A leader that has its whole log sends that instead of a snapshot, so the copy stores both.
  if (node.raft().role() == raft::Role::kLeader && node.raft().log().base().index.value == 0)
    copy_bytes = 2 * data_bytes;
  const ReplicaProgress progress{applied.stored_keys,
                                 applied.stored_bytes,
                                 applied.index.value,
                                 replica_.snapshot_bytes_received(),
                                 auth_mode_of(applied),
                                 node.backup_time_ms(),
                                 copy_bytes,
                                 node.raft().log().last(),
                                 !applied.mirror || applied.mirror->is_primary(),
                                 node.integrity().problem,
                                 applied.quota_version};
  if (std::exchange(progress_, progress) != progress)
    report_([id = id_, progress](LocalReplicas& to) { to.on_progress(id, progress); });
  if (!has_view) return;
  report_([view = std::move(*unreported_)](LocalReplicas& to) { to.on_view(view); });
  unreported_.reset();
}

}  // namespace kvstore::node::runtime
