#include "runtime/keyspaces/hosted_replica.hpp"

#include <algorithm>
#include <utility>

#include "base/log_scope.hpp"
#include "data_dir/layout.hpp"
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
  options.node.may_stop_for_lost_files = [] { return true; };
  options.node.raft.entry_cache_bytes = options.cache_share(home.node.raft.entry_cache_bytes);
  // A user of a keyspace sees only its series.  Those of the process need a user of `default`.
  options.metrics = nullptr;
  options.metrics_text = [] { return std::string(); };
  options.auth.inherited_mode = keyspace.auth_mode;
  options.auth.is_copy = keyspace.is_copy();
  options.auth.is_born_unified = keyspace.is_born_unified();
  options.auth.inherited_hash = keyspace.root_password_hash;
  if (keyspace.auth_mode != kv::auth::Mode::kOff)
    options.auth.root_password_hash = keyspace.root_password_hash;
  return options;
}

HostedReplica::HostedReplica(Shared shared, ReplicaOptions options, raft::NodeId id,
                             const TopologyPtr& topology)
    : options_(std::move(options)),
      id_(id),
      shared_(std::move(shared)),
      replica_(options_, shared_.services, wiring()),
      link_(id, topology, shared_.peers, &replica_.raft_thread()) {}

HostedReplica::~HostedReplica() {
  const LogScope scope(&options_.keyspace);
  replica_.stop_serving();
  replica_.stop_threads();
  replica_.release();
  replica_.close();
}

Replica::Wiring HostedReplica::wiring() {
  const auto on_fatal = [this](const Status& why) {
    if (!contain(why, is_final_damage(why)))
      shared_.stop_process(in_keyspace(options_.keyspace, why));
  };
  return {.peers = shared_.peers,
          .peer_metrics = nullptr,
          .stop_step = &stop_step_,
          .on_view = std::bind_front(&HostedReplica::on_view, this),
          .save_identity = [](const Identity&) { return Status(); },  // the catalog has it
          .fatal = on_fatal,
          .after_round = std::bind_front(&HostedReplica::after_round, this),
          .loop = shared_.loop,
          .log_writer = shared_.log_writer,
          // The journal will take the failed write for done, so the log must never be used again.
          .contain = [this](const Status& why) { return contain(why, /*is_final=*/true); }};
}

Status HostedReplica::start(const KeyringFile& keys, const std::vector<ApiUse>& apis) {
  const LogScope scope(&options_.keyspace);
  Status status = replica_.claim(/*is_fresh=*/false, /*restores=*/false);
  if (status.ok()) status = replica_.open(keys);
  if (status.ok()) status = replica_.start({.link = &link_, .owner = weak_from_this()});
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
  replica_.raft_thread().post([this, next = std::move(topology)] {
    is_registered_ = true;
    link_.on_topology(next);
  });
}

void HostedReplica::on_frames(Frames frames) {
  replica_.raft_thread().dispatch([this, batch = std::move(frames)] {
    for (const auto& [node, frame] : batch) link_.on_frame(node, frame);
  });
}

void HostedReplica::on_disk_use(uint64_t free_bytes, const Replica::DiskPressure& pressure) {
  disk_use_.free_bytes = free_bytes;
  if (disk_reports_++ % DiskMonitor::kRoundsPerWalk == 0)
    disk_use_.used_bytes = {used_bytes_of(layout::path(folder(), layout::kLog)),
                            used_bytes_of(layout::path(folder(), layout::kState))};
  state_bytes_ = disk_use_.used_bytes[1];
  replica_.on_disk_use(disk_use_, pressure);
}

bool HostedReplica::contain(const Status& why, bool is_final) {
  // Stop voting and serving before doing anything that may block on the disk.
  replica_.post([why](Node& node) { node.fail(why); });
  has_failed_ = true;
  return shared_.contain(why, is_final);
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
  const bool has_view = is_registered_ && unreported_ &&
                        !replica_.engine()->gate().awaits_administrator(*applied.rules);
  const uint64_t now_ms = shared_.services->clock.now_ms();
  // A change of the cluster's users is acknowledged only after this report.
  const uint64_t directory_version = applied.rules->directory_state().version;
  const bool has_followed = progress_ && progress_->directory_version != directory_version;
  if (!has_view && !has_followed && now_ms < next_progress_ms_) return;
  next_progress_ms_ = now_ms + kProgressIntervalMs;
  // The files may have garbage, and the data may be compressed.
  const uint64_t data_bytes = applied.stored_bytes + applied.history_bytes;
  uint64_t copy_bytes = std::min(state_bytes_.load(), data_bytes);
  // A leader that has its whole log sends that instead of a snapshot, so the copy stores both.
  if (node.raft().role() == raft::Role::kLeader && node.raft().log().base().index.value == 0)
    copy_bytes = 2 * data_bytes;
  const bool has_role = applied.mirror && applied.mirror->version != 0;
  const bool is_primary = has_role ? applied.mirror->is_primary() : !options_.auth.is_copy;
  const ReplicaProgress progress{applied.stored_keys,
                                 applied.stored_bytes,
                                 applied.index.value,
                                 replica_.snapshot_bytes_received(),
                                 auth_mode_of(applied),
                                 node.backup_time_ms(),
                                 copy_bytes,
                                 node.raft().log().last(),
                                 is_primary,
                                 node.integrity().worst(),
                                 applied.quota_version,
                                 directory_version,
                                 applied.rules->is_unified(),
                                 node.health().alarms(),
                                 node.health().one_way_link(),
                                 node.raft().reverted_members()};
  if (std::exchange(progress_, progress) != progress)
    shared_.report([id = id_, progress](LocalReplicas& to) { to.on_progress(id, progress); });
  if (!has_view) return;
  shared_.report([view = std::move(*unreported_)](LocalReplicas& to) { to.on_view(view); });
  unreported_.reset();
}

}  // namespace kvstore::node::runtime
