// The parts of a Server.  Internal.
#pragma once

#include <atomic>
#include <mutex>

#include "kv/records/version_hints.hpp"
#include "plugin/api.hpp"
#include "runtime/clock.hpp"
#include "runtime/disk/ballast.hpp"
#include "runtime/keyspaces/disk_blame.hpp"
#include "runtime/keyspaces/engine_router.hpp"
#include "runtime/keyspaces/replica_set.hpp"
#include "runtime/node_info.hpp"
#include "runtime/repair/node_repair.hpp"
#include "runtime/replica/replica.hpp"
#include "runtime/server.hpp"

namespace kvstore::node::runtime {

struct Server::Impl {
  explicit Impl(ProcessOptions o) : options(std::move(o)) {
    options.node.is_starting = [this] { return !are_apis_started; };
    options.node.node_info_json = node_info_json(options);
  }

  Status start();
  Status start_parts();
  void stop();

  Status load_identity();
  Status prepare_salvage();
  Status open_for_keyspace_salvage();
  Status open_transport();
  Status open_apis();
  Status convert_storage();
  Status finish_first_start();
  Status start_apis();

  // Calls `visit` for `default` and for each other replica that is running.
  void each_replica(const std::function<void(Replica&)>& visit);
  void on_controller(Controller* controller);
  void on_view(const NodeView& view);
  template <typename Field>
  Status update_identity(Field IdentityFile::*field, const Field& value);
  void record_feature_level(uint32_t level);
  void on_removed();
  Status save_identity(const Identity& joined);
  void on_disk_use(const DiskUse& use);

  // ---- server_failures.cpp
  void fatal(const Status& why, bool is_in_default);
  // Takes an error of the replica of `default`.  Sets must_restart, or adds why it does not.
  Status repair_if_damaged(const Status& why);
  bool is_repairable(const Status& why);
  Status count_damage();
  Status resume_repair();
  Status commit_repair(const StandIn& self, const wire::ClusterId& cluster);
  void maybe_end_repair();
  void show_damage_time();

  ProcessOptions options;
  SystemClock clock;
  DataDirLock lock;
  Ballast ballast{options.data_dir, options.node.disk_reserve_bytes};
  bool fresh = false;
  bool salvages = false;  // see is_salvage_requested()
  std::mutex file_mutex;  // guards changes of `file` once the replicas run
  IdentityFile file;
  Identity identity;
  std::optional<RestoreFile> restore;             // the file to create a new cluster from
  std::optional<ProcessOptions> restart_options;  // set while a restore is deferred
  std::optional<StandIn> stand_in;                // set if this server is one
  std::atomic<bool> must_restart{false};          // for the next step of a repair
  std::mutex failure_mutex;
  bool must_exit = false;  // guarded by failure_mutex
  plugin::Metric damage_time{
      options.metrics, KVS_METRIC_GAUGE, "kvstore_damage_timestamp_seconds",
      "Time at which a node that repairs itself last found damage; 0: never.", ""};
  KeyringFile keys;
  std::atomic<bool> are_apis_started{false};
  std::atomic<bool> failed{false};
  std::atomic<bool> damaged{false};
  std::atomic<bool> removed{false};
  std::atomic<const char*> stop_step{"the first step"};

  EngineBudgets budgets{options.limits};
  kv::VersionHints version_hints;
  GateResources gate_resources{&clock};
  ThreadPool pool;
  PeerMetrics peer_metrics{options.metrics};
  Replica replica{{&options, &clock, &host, &transport, &peer_metrics, &budgets, &version_hints,
                   &gate_resources, &pool, &stop_step, std::make_shared<SnapshotSlots>(),
                   std::bind_front(&Impl::on_view, this),
                   std::bind_front(&Impl::save_identity, this),
                   [this](const Status& why) { fatal(why, /*is_in_default=*/true); },
                   std::bind_front(&ReplicaSet::on_topology, &hosted),
                   std::bind_front(&Impl::on_controller, this)}};
  ReplicaSet hosted{
      &replica,
      &keys,
      {[this] { return update_identity(&IdentityFile::has_hosted, true); },
       [this](const Status& why) { fatal(why, /*is_in_default=*/false); },
       std::bind_front(&Impl::is_repairable, this), std::bind_front(&Impl::count_damage, this)}};
  TransportHost host{&replica.raft_thread(),
                     &hosted,
                     &peer_metrics,
                     options.cluster.membership,
                     {options.peers_tls_required, options.metrics}};
  plugin::Transport transport;
  DiskBlame blame;  // [disk-thread]
  DiskMonitor disk_monitor;
  std::vector<std::unique_ptr<EngineRouter>> frontends;
  std::vector<plugin::Api> apis;
  std::vector<std::pair<std::string, std::string>> api_addresses;
};

// Changes one field of node.json.  `file` keeps its value if that fails.
template <typename Field>
Status Server::Impl::update_identity(Field IdentityFile::*field, const Field& value) {
  const std::lock_guard held(file_mutex);
  if (file.*field == value) return Status();
  IdentityFile changed = file;
  changed.*field = value;
  Status written = write_identity(options.data_dir, changed);
  if (written.ok()) file.*field = value;
  return written;
}

}  // namespace kvstore::node::runtime
