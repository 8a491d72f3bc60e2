// The parts of a Server. server.cpp starts them, and server_stop.cpp stops them.
#pragma once

#include <atomic>

#include "base/node_names.hpp"
#include "node/node.hpp"
#include "plugin/api.hpp"
#include "runtime/apply_thread.hpp"
#include "runtime/ballast.hpp"
#include "runtime/clock.hpp"
#include "runtime/disk_monitor.hpp"
#include "runtime/engine.hpp"
#include "runtime/identity_file.hpp"
#include "runtime/key_counts.hpp"
#include "runtime/log_thread.hpp"
#include "runtime/node_metrics.hpp"
#include "runtime/raft_thread.hpp"
#include "runtime/removal_guard.hpp"
#include "runtime/restore_file.hpp"
#include "runtime/server.hpp"
#include "runtime/snapshot_streams.hpp"
#include "runtime/state_hasher.hpp"
#include "runtime/store_opener.hpp"
#include "runtime/transport_host.hpp"
#include "runtime/watch_service.hpp"
#include "runtime/worker.hpp"

namespace kvstore::node::runtime {

struct Server::Impl : ObserverPort {
  explicit Impl(ServerOptions o)
      : options(std::move(o)),
        ballast(options.data_dir, options.node.disk_reserve_bytes),
        peer_metrics(options.metrics),
        raft_thread(options.tick_ms),
        host(&raft_thread, &peer_metrics, options.node.membership,
             {options.peers_tls_required, options.metrics}) {}

  Status start();
  Status start_parts();
  void stop();
  void drain();
  void release();

  Status load_identity();
  Status prepare_salvage();
  Status commit_whole_log(raft::Restored* restored);
  Status open_transport();
  Status open_apis();
  void record_feature_level(uint32_t level);
  void on_removed();
  Status finish_first_start();
  void build_workers();
  Status build_node(std::vector<raft::Holding> holdings);
  void start_threads();
  Status start_apis();
  void fatal(const Status& why);
  void wait_until(uint64_t limit_ms, const std::function<bool()>& done);

  void on_view(const NodeView& view) override {
    name_node(identity.id.value, identity.name);
    for (const MemberInfo& member : view.membership.members())
      name_node(member.id.value, member.name);
    record_feature_level(view.identity.version_min);
    if (view.removed && !salvages) on_removed();
    engine->publish(std::make_shared<const NodeView>(view));
    host.set_identity(view.identity, view.membership);
    if (options.on_voters) options.on_voters(view.voters);
    if (restart_options && !view.voters.empty()) {
      restart_options.reset();
      discard_restore_file(options.data_dir);
    }
  }
  void on_local_reads(const LocalReads& reads) override { engine->publish(reads); }
  Status save_identity(const Identity& joined) override {
    if (restart_options) {
      if (Status s = check_may_join(*restart_options, joined.cluster); !s.ok()) return s;
    }
    IdentityFile changed = file;
    changed.cluster = joined.cluster;
    Status s = write_identity(options.data_dir, changed);
    if (s.ok()) file = changed;
    return s;
  }
  void save_holdings(std::vector<raft::Holding> holdings) override {
    holdings_writer.push(std::move(holdings));
  }
  void on_fatal(const Status& why) override { fatal(why); }

  ServerOptions options;
  SystemClock clock;
  DataDirLock lock;
  Ballast ballast;
  bool fresh = false;
  bool salvages = false;     // see is_salvage_requested()
  raft::Index known_commit;  // at the start
  IdentityFile file;
  Identity identity;
  std::optional<RestoreFile> restore;            // the file to create a new cluster from
  std::optional<ServerOptions> restart_options;  // set while a restore is deferred

  KeyringFile keys;
  StoreOpener stores;
  plugin::LogStore log_store;
  plugin::StateStore state_store;
  KeyCounts key_counts;
  std::unique_ptr<kv::StateMachine> machine;
  PeerMetrics peer_metrics;
  RaftThread raft_thread;
  TransportHost host;
  plugin::Transport transport;
  std::unique_ptr<LogThread> log_thread;
  std::unique_ptr<ApplyThread> apply_thread;
  std::unique_ptr<SnapshotStreams> snapshots;
  std::unique_ptr<WatchService> watches;
  std::unique_ptr<Engine> engine;
  std::unique_ptr<Node> node;
  std::unique_ptr<NodeMetrics> metrics;
  DiskMonitor disk_monitor;
  StateHasher hasher;
  Worker<std::vector<raft::Holding>> holdings_writer;
  std::vector<std::unique_ptr<RemovalGuard>> frontends;
  std::vector<plugin::Api> apis;
  std::vector<std::pair<std::string, std::string>> api_addresses;
  bool threads_running = false;
  std::atomic<bool> failed{false};
  std::atomic<const char*> stop_step{"the first step"};
  std::atomic<bool> damaged{false};
  std::atomic<bool> removed{false};
};

}  // namespace kvstore::node::runtime
