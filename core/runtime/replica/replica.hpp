// This node's part of one Raft group: its stores, its Node, its engine and their threads.
//
// Lifecycle, on the server's thread: claim(), open(), start(). To stop, even after a failure:
// begin_drain(), end_drain(), stop_serving(), stop_threads(), release(), close(). The server stops
// its own parts in between; see README.md.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "controller/controller.hpp"
#include "runtime/disk/disk_monitor.hpp"
#include "runtime/engine/engine.hpp"
#include "runtime/engine/key_counts.hpp"
#include "runtime/replica/apply_thread.hpp"
#include "runtime/replica/log_thread.hpp"
#include "runtime/replica/node_metrics.hpp"
#include "runtime/replica/services.hpp"
#include "runtime/replica/snapshot_streams.hpp"
#include "runtime/stores/restore_file.hpp"
#include "runtime/stores/store_opener.hpp"
#include "runtime/thread_pool.hpp"

namespace kvstore::node::runtime {

class Replica final : private ObserverPort {
 public:
  // How a replica is connected to its owner.
  struct Wiring {
    TransportPort* peers;
    PeerMetrics* peer_metrics;            // null except in `default`
    std::atomic<const char*>* stop_step;  // see Server::stop_step()
    // These three are as in ObserverPort.
    std::function<void(const NodeView&)> on_view;
    std::function<Status(const Identity&)> save_identity;
    FatalFn fatal;
    // These three are called only in `default`.  The second precedes the first round.
    TopologyPublisher::Observer on_topology = nullptr;
    std::function<void(Controller*)> on_controller = nullptr;
    std::function<void(const std::vector<raft::Holding>&)> on_holdings = nullptr;
    std::function<void(const Node&)> after_round = [](const Node&) {};
    // Where one of these is null, the replica has its own thread.
    RaftLoop* loop = nullptr;
    LogWriter* log_writer = nullptr;
    StoredLog::Contain contain = nullptr;
  };

  // `options` and `services` must outlive it.
  Replica(const ReplicaOptions& options, Services* services, Wiring wiring);

  // ---- Starting

  // Makes the checks that can refuse the start, and changes no existing file. See StoreOpener.
  Status claim(bool is_fresh, bool restores);
  Status open(const KeyringFile& keys);
  // Between open() and start(), a new node calls one of these two.
  Status check_is_new();
  Status restore(const RestoreFile& from, const MemberInfo& self, IdentityFile* file);
  struct Role {
    // In `default`:
    Identity identity = {};
    ClusterOptions cluster = {};
    bool is_removed = false;
    // In any other keyspace:
    ReplicaLink* link = nullptr;
    std::weak_ptr<void> owner = {};  // see Engine::Parts
  };
  // Recovers the stores and starts the threads.
  Status start(const Role& role);
  // Returns true if the entries that were known to be committed at the start are applied.
  bool has_replayed() const { return machine_->applied_index() >= known_commit_.value; }

  // ---- Running. [any-thread]

  RaftThread& raft_thread() { return raft_thread_; }
  Engine* engine() const { return engine_.get(); }  // null before start()
  // Runs `fn` on the raft thread.
  void post(std::function<void(Node&)> fn);
  // Only in `default`, and only on the raft thread.
  Controller& controller() const { return *controller_; }
  Result<std::unique_ptr<plugin::RxStream>> accept_snapshot(raft::NodeId from, Bytes header) {
    return snapshots_->accept(from, header);
  }
  uint64_t snapshot_bytes_received() const { return snapshots_->received_bytes(); }
  uint64_t disk_bytes_needed() const;
  // Unless the state shares values, a delete copies them to the history.  A batch cannot be split.
  // The reserve covers one such command, but each keyspace can run one at the same time.
  uint64_t disk_bytes_for_deletes() const;
  bool shares_syncs() const { return log_store_.shares_syncs(); }
  struct DiskPressure {
    uint64_t needed_bytes;  // by all replicas
    bool is_low;
    bool is_bystander;  // see DiskReserve
  };
  void on_disk_use(const DiskUse& use, const DiskPressure& pressure);
  // CORRUPT if the files that receive writes were deleted, moved or unmounted.
  Status check_files() const;
  // Returns true from then on.
  bool has_lost_files() const { return has_lost_files_; }
  // [raft-thread] What the members had acknowledged says nothing about a recovered cluster.
  Status forget_holdings();
  // Ends the watches and downloads.
  void cancel_streams();
  // Ends the transfers of snapshots, at their next chunk.
  void cancel_snapshots() { snapshots_->begin_stop(); }
  // Shows the view to clients.  The process calls it from on_view(), once it has recorded the view.
  void publish(const NodeView& view);
  // Stops voting and serving, without blocking.
  void fail(const Status& why);

  // ---- Stopping

  // Transfers leadership, and refuses new requests.
  void begin_drain();
  // Waits for the requests in progress, until this time on the process's clock.  Fails the rest.
  void end_drain(uint64_t deadline_ms);
  // Call it after the front ends have stopped, and before the transport stops.
  void stop_serving();
  // While this is true, stop_threads() may wait for a peer, unless the transport has stopped.
  bool is_sending_snapshot() const { return snapshots_ && snapshots_->is_sending(); }
  void stop_threads();
  // Frees all that may hold a message of the transport.
  void release();
  void close();

 private:
  Status start_log(raft::NodeId self);
  Status recover_node(Start* start);
  ApplyThread::Callbacks apply_callbacks();
  void build_workers(raft::NodeId self, const Role& role);
  void start_threads();
  void search_backups_if_due();
  void watch_files();
  void on_failure(const Status& why);
  void on_failed_read(const Status& why);

  void on_view(const NodeView& view) override { wiring_.on_view(view); }
  void on_local_reads(const LocalReads& reads) override { engine_->publish(reads); }
  Status save_identity(const Identity& joined) override { return wiring_.save_identity(joined); }
  void save_holdings(std::vector<raft::Holding> holdings) override;
  void on_fatal(const Status& why) override { wiring_.fatal(why); }

  const ReplicaOptions& options_;
  Services* const services_;
  const Wiring wiring_;
  std::vector<raft::Holding> holdings_;  // between claim() and start()
  raft::Index known_commit_;             // at the start

  StoreOpener stores_;
  plugin::LogStore log_store_;
  plugin::StateStore state_store_;
  KeyCounts key_counts_{
      {.intervals_bytes_max = options_.cache_share(KeyCounts::Limits().intervals_bytes_max)}};
  std::unique_ptr<kv::StateMachine> machine_;
  RaftThread raft_thread_;
  std::unique_ptr<LogThread> log_thread_;
  std::unique_ptr<ApplyThread> apply_thread_;
  std::unique_ptr<SnapshotStreams> snapshots_;
  std::unique_ptr<WatchService> watches_;
  std::unique_ptr<Engine> engine_;
  std::unique_ptr<Node> node_;
  Controller* controller_ = nullptr;  // owned by the Node; null except in `default`
  std::unique_ptr<NodeMetrics> metrics_;
  std::optional<RepairTools> repair_;
  std::optional<TaskQueue> holdings_writer_;
  std::optional<TaskQueue> backup_search_;
  uint64_t backup_search_interval_ = UINT64_MAX;  // in which the last search began
  std::atomic<uint64_t> keyspace_bytes_{0};       // of its keys and values; 0 in `default`
  std::atomic<bool> has_lost_files_{false};
  uint64_t watched_index_ = 0, next_watch_ms_ = 0;  // [disk-thread]
  bool copies_values_ = false;
  bool is_running_ = false;
};

}  // namespace kvstore::node::runtime
