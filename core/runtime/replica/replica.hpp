// This node's part of one Raft group: its stores, its Node, its engine and their threads.
//
// Lifecycle, on the server's thread: claim(), open(), start(). To stop, even after a failure:
// drain(), stop_serving(), stop_threads(), release(), close(). The server stops its own parts in
// between; see README.md.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <vector>

#include "node/node.hpp"
#include "runtime/data_dir/disk_monitor.hpp"
#include "runtime/data_dir/restore_file.hpp"
#include "runtime/engine/engine.hpp"
#include "runtime/peers/transport_host.hpp"
#include "runtime/replica/apply_thread.hpp"
#include "runtime/replica/key_counts.hpp"
#include "runtime/replica/log_thread.hpp"
#include "runtime/replica/node_metrics.hpp"
#include "runtime/replica/snapshot_streams.hpp"
#include "runtime/replica/state_hasher.hpp"
#include "runtime/replica/store_opener.hpp"
#include "runtime/worker.hpp"

namespace kvstore::node::runtime {

class Replica final : private ObserverPort {
 public:
  // The services of the process. They outlive the replica.
  struct Process {
    const ServerOptions* options;
    Clock* clock;
    TransportHost* peers;
    plugin::Transport* transport;
    PeerMetrics* peer_metrics;
    EngineBudgets* budgets;
    GateResources* gate_resources;
    std::atomic<const char*>* stop_step;  // see Server::stop_step()
    // These three are as in ObserverPort.
    std::function<void(const NodeView&)> on_view;
    std::function<Status(const Identity&)> save_identity;
    FatalFn fatal;
  };

  explicit Replica(Process process);

  // ---- Starting

  // Makes the checks that can refuse the start, and changes no existing file. See StoreOpener.
  Status claim(bool is_fresh, bool restores);
  Status open(const KeyringFile& keys);
  // Between open() and start(), a new node calls one of these two.
  Status check_is_new();
  Status restore(const RestoreFile& from, const MemberInfo& self, IdentityFile* file);
  // Recovers the stores and starts the threads. With `salvages`, commits the whole log.
  Status start(const Identity& identity, bool is_removed, bool salvages);
  // Returns true if the entries that were known to be committed at the start are applied.
  bool has_replayed() const { return machine_->applied_index() >= known_commit_.value; }

  // ---- Running. [any-thread]

  RaftThread& raft_thread() { return raft_thread_; }
  Engine* engine() const { return engine_.get(); }  // null before start()
  // Runs `fn` on the raft thread.
  void post(std::function<void(Node&)> fn);
  uint64_t disk_bytes_needed() const;
  void on_disk_use(const DiskUse& use, uint64_t needed_bytes, bool is_low);
  // Ends the watches and downloads.
  void cancel_streams();
  // Shows the view to clients.  The process calls it from on_view(), once it has recorded the view.
  void publish(const NodeView& view);
  // Stops voting and serving, without blocking.
  void fail(const Status& why);

  // ---- Stopping

  // Transfers leadership, waits for the requests in progress with a time limit, and fails the rest.
  void drain();
  // Call it after the front ends have stopped, and before the transport stops.
  void stop_serving();
  void stop_threads();
  // Frees all that may hold a message of the transport.
  void release();
  void close();

 private:
  Status recover_node(Start* start, bool salvages);
  void build_workers(raft::NodeId self);
  void start_threads();

  void on_view(const NodeView& view) override { process_.on_view(view); }
  void on_local_reads(const LocalReads& reads) override { engine_->publish(reads); }
  Status save_identity(const Identity& joined) override { return process_.save_identity(joined); }
  void save_holdings(std::vector<raft::Holding> holdings) override {
    holdings_writer_.push(std::move(holdings));
  }
  void on_fatal(const Status& why) override { process_.fatal(why); }

  const Process process_;
  const ServerOptions& options_;
  std::vector<raft::Holding> holdings_;  // between claim() and start()
  raft::Index known_commit_;             // at the start

  StoreOpener stores_;
  plugin::LogStore log_store_;
  plugin::StateStore state_store_;
  KeyCounts key_counts_;
  std::unique_ptr<kv::StateMachine> machine_;
  RaftThread raft_thread_;
  std::unique_ptr<LogThread> log_thread_;
  std::unique_ptr<ApplyThread> apply_thread_;
  std::unique_ptr<SnapshotStreams> snapshots_;
  std::unique_ptr<WatchService> watches_;
  std::unique_ptr<Engine> engine_;
  std::unique_ptr<Node> node_;
  std::unique_ptr<NodeMetrics> metrics_;
  StateHasher hasher_;
  Worker<std::vector<raft::Holding>> holdings_writer_;
  bool is_running_ = false;
};

}  // namespace kvstore::node::runtime
