// The parts of a Server.  Internal.
#pragma once

#include <atomic>
#include <mutex>

#include "plugin/api.hpp"
#include "runtime/disk/ballast.hpp"
#include "runtime/disk/file_keeper.hpp"
#include "runtime/keyspaces/disk_blame.hpp"
#include "runtime/keyspaces/engine_router.hpp"
#include "runtime/keyspaces/replica_host.hpp"
#include "runtime/node_info.hpp"
#include "runtime/repair/node_repair.hpp"
#include "runtime/replica/replica.hpp"
#include "runtime/server.hpp"

namespace kvstore::node::runtime {

struct Server::Impl {
  Impl(ProcessOptions o, RepairAttempts* earlier);

  Status start();
  void stop();

  // The steps of start(), in their order.
  Status lock_directory();
  Status resume_repair();
  Status check_marks();
  Status load_identity();
  Status open_transport();
  Status open_apis();
  Status convert_storage();
  Status claim_stores();
  Status open_stores();
  Status finish_first_start();
  Status start_replicas();
  Status await_replay();
  Status start_apis();

  Status find_restore(const IdentityFile* known);
  void choose_plugins();
  const std::string& data_dir() const { return options.replica.data_dir; }

  // Calls `visit` for `default` and for each other replica that is running.
  void each_replica(const std::function<void(Replica&)>& visit);
  void on_controller(Controller* controller);
  void on_view(const NodeView& view);
  template <typename Field>
  Status update_identity(Field IdentityFile::*field, const Field& value);
  void record_feature_level(uint32_t level);
  void record_is_alone(const NodeView& view);
  void on_removed();
  Status save_identity(const Identity& joined);
  void on_disk_use(const DiskUse& use);

  // ---- server_failures.cpp
  void fatal(const Status& why, bool is_in_default);
  // Takes an error of the replica of `default`.  Sets must_restart, or adds why it does not.
  Status on_default_failed(const Status& why);
  Status check_may_repair();
  Status commit_repair(const StandIn& self, const wire::ClusterId& cluster);
  bool rejoins_for_repair();
  void follow_repair(uint64_t now_ms, bool is_disk_low);  // [disk-thread]
  Status repair_lacks_room() const;
  void end_repair();

  ProcessOptions options;
  RepairAttempts* const attempts;  // guarded by failure_mutex once the replicas run
  Services services{options.replica};
  DataDirLock lock;
  Ballast ballast{data_dir(), options.replica.node.disk_reserve_bytes};
  bool fresh = false;
  std::mutex file_mutex;  // guards changes of `file` once the replicas run
  IdentityFile file;
  Identity identity;
  std::optional<RestoreFile> restore;             // the file to create a new cluster from
  std::optional<ProcessOptions> restart_options;  // set while a restore is deferred
  std::optional<StandIn> stand_in;                // set if this server is one
  std::atomic<bool> must_restart{false};          // for the next step of a repair
  std::mutex failure_mutex;
  bool must_exit = false;  // guarded by failure_mutex
  KeyringFile keys;
  std::atomic<bool> are_apis_started{false};
  std::atomic<bool> failed{false};
  std::atomic<bool> removed{false};
  std::atomic<const char*> stop_step{"the first step"};

  PeerMetrics peer_metrics{options.replica.metrics};
  Replica replica{options.replica,
                  &services,
                  {.peers = &host,
                   .peer_metrics = &peer_metrics,
                   .stop_step = &stop_step,
                   .on_view = std::bind_front(&Impl::on_view, this),
                   .save_identity = std::bind_front(&Impl::save_identity, this),
                   .fatal = [this](const Status& why) { fatal(why, /*is_in_default=*/true); },
                   .on_topology = std::bind_front(&ReplicaRegistry::on_topology, &registry),
                   .on_controller = std::bind_front(&Impl::on_controller, this),
                   .on_holdings = std::bind_front(&TransportHost::set_holdings, &host)}};
  ReplicaRegistry registry{options, &services, &replica, &host};
  ReplicaHost hosted{&registry,
                     &services,
                     &keys,
                     {[this] { return update_identity(&IdentityFile::has_hosted, true); },
                      [this](const Status& why) { fatal(why, /*is_in_default=*/false); },
                      std::bind_front(&Impl::check_may_repair, this),
                      std::bind_front(&Replica::shares_syncs, &replica)}};
  TransportHost host{&replica.raft_thread(),
                     &registry,
                     &peer_metrics,
                     options.cluster.membership,
                     {options.replica.peers_tls_required, options.replica.metrics}};
  uint64_t started_ms = 0;
  bool is_trusted = false;                    // [disk-thread] see follow_repair()
  FileKeeper file_keeper{data_dir(), &lock};  // [disk-thread]
  DiskBlame blame;                            // [disk-thread]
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
  Status written = write_identity(data_dir(), changed);
  if (written.ok()) file.*field = value;
  return written;
}

}  // namespace kvstore::node::runtime
