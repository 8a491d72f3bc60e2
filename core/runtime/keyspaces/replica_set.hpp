// The replicas that this process hosts besides that of `default`.
//
// The thread `kvs-keyspaces` runs node::Hosting, which creates, starts and deletes them.  Other
// threads look them up for calls, messages and snapshots.  They share the thread
// `kvs-replicas` for their rounds, and a log writer if the plugin allows it.
//
// Lifecycle, on the server's thread: claim(), open(), start().  To stop, even after a failure:
// stop_hosting(), the steps of Replica for each of running(), close().
#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <thread>
#include <vector>

#include "controller/replicas/hosting.hpp"
#include "data_dir/identity_file.hpp"
#include "runtime/keyspaces/copy_space.hpp"
#include "runtime/keyspaces/hosted_replica.hpp"
#include "runtime/keyspaces/quarantine.hpp"
#include "runtime/stores/replica_files.hpp"
#include "runtime/keyspaces/shared_log.hpp"
#include "runtime/keyspaces/shared_sender.hpp"
#include "runtime/peers/transport_host.hpp"

namespace kvstore::node::runtime {

class ReplicaSet final : public ReplicaEvents, private HostingPort {
 public:
  using ReplicaPtr = std::shared_ptr<HostedReplica>;

  // Callbacks into the node as a whole.  [any-thread]
  struct NodeCalls {
    std::function<Status()> mark_has_hosted;  // durably sets IdentityFile::has_hosted
    FatalFn fatal;
    // Returns true if the node repairs damage, and this error is of that kind.
    std::function<bool(const Status&)> is_repairable;
    // Records new damage.  Returns an error if there was too much for a repair.
    std::function<Status()> count_damage;
  };

  // `home` is the replica of `default`.  It and `keys` must outlive this object.
  ReplicaSet(Replica* home, const KeyringFile* keys, NodeCalls node_calls);

  // Makes the checks that can refuse the start, and changes no file.
  Status claim(const ProcessOptions& options, const IdentityFile& node, bool salvages);
  // Reads the journal, if there is one, and checks that it fits the logs.
  Status open();
  // Starts the replicas that are on disk, and then the thread.
  Status start(const Identity& identity);
  // For a salvage of `default`: names the keyspaces that other nodes have, and those nodes.
  void warn_of_remote_keyspaces() const;
  // Instead of start(): delivers a snapshot of one replica, with its whole log.
  Status salvage(const std::string& name, const Identity& identity,
                 const std::function<Status(Bytes)>& sink);
  // Waits, for a few seconds at most, until it knows which of these belong to deleted keyspaces.
  // Call it before the front ends start.
  void check_catalog(const std::function<bool()>& is_pointless);
  void stop_hosting();
  // Call it when the front ends have closed their handles, and before the transport closes.
  void close();

  // ---- [any-thread]

  // NOT_FOUND if there is no such keyspace, or if `group` is neither 0 nor its own.  UNREACHABLE if
  // other nodes must serve it, or if this node cannot tell.
  Result<ReplicaPtr> serving(Bytes keyspace, uint64_t group) const;
  // These two are as in kvs_keyspaces.  `home` is the view of `default`.
  uint64_t group_of(Bytes keyspace) const;
  struct Location {
    uint64_t group = 0;
    wire::ClusterId cluster{};
    bool is_hosted = false;
    // The other nodes with a replica, and their API addresses.
    std::vector<std::pair<std::string, decltype(Identity::api_addresses)>> hosts = {};
  };
  Result<Location> locate(Bytes keyspace, const NodeView& home) const;
  std::vector<ReplicaPtr> running() const;
  bool catalog_mentions(raft::NodeId node) const;
  // See kvs_engine.calls_end.
  void end_calls() const;
  void on_topology(const TopologyPtr& topology);
  CopySpace& space() { return space_; }
  void set_history(const HistoryLimits& history);

  void on_frames(std::span<const IncomingMessage> messages) override;
  Result<std::unique_ptr<plugin::RxStream>> on_stream(const kvs_stream_info& info) override;

 private:
  Status save(const HostingRecord& record) override;
  Status create(const Keyspace& keyspace, raft::NodeId replica) override;
  Status start(const CatalogPtr& catalog, raft::NodeId replica) override;
  void stop(raft::NodeId replica) override;
  Status destroy(raft::NodeId replica) override;
  void on_lost(const Keyspace& keyspace, raft::NodeId replica) override;
  bool is_damaged(raft::NodeId replica) const override;
  bool awaits_successor(raft::NodeId replica) override;

  // [any-thread] See StoredLog::Contain.
  bool contain(raft::NodeId replica, const std::string& folder, const Status& why);
  Status give_up_journal(const Status& why);
  void verify_journal();

  void report(std::function<void(LocalReplicas&)> change);
  // Handles the outcome of a step in starting a replica.  A salvage or a repair goes on without a
  // damaged one.
  Status omit_if_damaged(const Keyspace& keyspace, raft::NodeId replica, const Status& outcome);
  void report_survivors();
  void deliver();
  void run();
  // Returns an error only if the node must stop.
  Status follow_catalog();
  bool close_unused(bool waits);
  Status make_room();
  Status may_restore(raft::NodeId replica, const std::string& backup, uint64_t needed_bytes) const;
  Status recover(const Keyspace& keyspace, raft::NodeId replica, const Keyspace& predecessor);
  Replica::Process shared_process();
  Status open_shared_log();
  void drop_deleted_writes();
  ReplicaOptions options_for(const Keyspace& keyspace, raft::NodeId replica);
  Status not_in_catalog(Bytes keyspace) const;
  // These two require mutex_, and may return null.
  ReplicaPtr find(raft::NodeId replica) const;
  ReplicaPtr find_serving(const Keyspace& keyspace) const;

  Replica* const home_;
  const KeyringFile* const keys_;
  const NodeCalls node_calls_;
  RaftLoop loop_;
  SharedSender sender_;
  std::atomic<bool> has_replicas_{false};  // spares a cluster without keyspaces the mutex
  CopySpace space_;
  Quarantine quarantine_;

  // The server's thread until start() returns, then `kvs-keyspaces`.
  raft::NodeId node_;
  ProcessOptions options_;  // a copy, because the server changes its own
  std::map<raft::NodeId, std::string> folders_;
  std::optional<Hosting> hosting_;
  bool has_journal_ = false;               // as in the file `keyspaces`
  std::unique_ptr<SharedLog> shared_log_;  // null: each replica syncs its own log
  std::set<raft::NodeId>
      closing_;  // stopped, but their stores are open until their last handle closes
  std::set<raft::NodeId> doomed_;  // those of them whose files are then deleted
  std::string used_backup_;        // is deleted once the replica is recorded
  std::map<raft::NodeId, std::string> failed_restores_;  // with their causes
  bool salvages_ = false;
  std::set<raft::NodeId> omitted_;  // see omit_if_damaged()
  bool keeps_catalog_ = false;      // see prefer_survivors()
  bool lacks_journal_ = false;      // which only a salvage tolerates
  std::string last_problem_;        // as logged
  bool lacks_room_ = false;         // in this pass of follow_catalog()
  bool must_repeat_ = false;
  uint64_t next_journal_check_ms_ = 0;
  bool is_starting_ = true;  // on the server's thread
  std::thread thread_;

  mutable std::mutex mutex_;  // guards what follows
  std::condition_variable wake_;
  std::vector<std::unique_ptr<HostedReplica>> unused_;  // without references
  std::map<raft::NodeId, ReplicaPtr> running_;
  std::map<raft::NodeId, HostedReplica::Frames> received_;  // for deliver()
  CatalogPtr catalog_ = std::make_shared<const Catalog>();  // the newest
  // From check_catalog(): any other group below the end was deleted, even if catalog_ has it.
  std::set<uint64_t> live_groups_;
  uint64_t checked_groups_end_ = 0;
  TopologyPtr topology_;
  HistoryLimits history_;
  bool has_work_ = false;
  bool is_stopping_ = false;
};

}  // namespace kvstore::node::runtime
