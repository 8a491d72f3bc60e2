// Creates, starts and deletes the replicas that this process hosts besides that of `default`, and
// keeps damage in one of them, or in their journal, from the others.
//
// Lifecycle, on the server's thread: claim(), open(), start().  To stop, even after a failure:
// stop_hosting(), the steps of Replica for each running one, close().
// Concurrency: after start(), the thread `kvs-keyspaces` runs node::Hosting and owns the members.
#pragma once

#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "controller/replicas/hosting.hpp"
#include "data_dir/identity_file.hpp"
#include "runtime/keyspaces/quarantine.hpp"
#include "runtime/keyspaces/replica_registry.hpp"
#include "runtime/keyspaces/shared_log.hpp"

namespace kvstore::node::runtime {

class ReplicaHost final : private HostingPort {
 public:
  // Callbacks into the node as a whole.  [any-thread]
  struct NodeCalls {
    std::function<Status()> mark_has_hosted;  // durably sets IdentityFile::has_hosted
    FatalFn fatal;
    std::function<Status()> check_may_repair;  // returns why the node replaces no replica, or OK
    std::function<bool()> shares_syncs;        // see LogStore
  };

  // The pointers must outlive this object.
  ReplicaHost(ReplicaRegistry* registry, Services* services, const KeyringFile* keys,
              NodeCalls node_calls)
      : registry_(registry), services_(services), keys_(keys), node_calls_(std::move(node_calls)) {}

  // Makes the checks that can refuse the start, and changes no store.
  Status claim(const ProcessOptions& options, const IdentityFile& node);
  // Reads the journal, if there is one, and checks that it fits the logs.
  Status open();
  // Starts the replicas that are on disk, and then the thread.
  Status start(const Identity& identity);
  void stop_hosting();
  // Call it when the front ends have closed their handles, and before the transport closes.
  void close();

 private:
  using ReplicaPtr = ReplicaRegistry::ReplicaPtr;

  Status save(const HostingRecord& record) override;
  Status create(const Keyspace& keyspace, raft::NodeId replica) override;
  Status start(const CatalogPtr& catalog, raft::NodeId replica) override;
  void stop(raft::NodeId replica) override;
  Status destroy(raft::NodeId replica) override;
  void on_lost(const Keyspace& keyspace, raft::NodeId replica) override;
  bool is_damaged(raft::NodeId replica) const override;
  bool awaits_successor(raft::NodeId replica) override;

  void run();
  void wake();  // [any-thread]
  // Returns an error only if the node must stop.
  Status follow_catalog();
  void report_survivors();
  bool close_unused(bool waits);
  Status make_room();
  Status may_restore(raft::NodeId replica, const std::string& backup, uint64_t needed_bytes);
  Status recover(const Keyspace& keyspace, raft::NodeId replica, const std::string& folder,
                 const Keyspace& predecessor);
  Status copy_survivor(const Keyspace& predecessor, raft::NodeId source, const Keyspace& keyspace,
                       raft::NodeId replica);
  Status open_shared_log();
  ReplicaOptions options_for(const Keyspace& keyspace, raft::NodeId replica);
  const std::string& data_dir() const { return options_.replica.data_dir; }

  // ---- replica_host_damage.cpp
  // [any-thread] Returns false if the failure must stop the process instead.
  bool contain(raft::NodeId replica, const std::string& folder, const Status& why, bool is_final);
  Status check_may_replace(raft::NodeId replica, const std::string& folder, const Status& why);
  // Handles the outcome of a step in starting a replica.  The node goes on without a damaged one.
  Status omit_if_damaged(const Keyspace& keyspace, raft::NodeId replica, const Status& outcome);
  Status give_up_missing(const HostingRecord& record);
  void review_quarantine();
  Status keep_unmerged(const Catalog& next);
  Status give_up_journal(const Status& why);
  void watch_journal();

  ReplicaRegistry* const registry_;
  Services* const services_;
  const KeyringFile* const keys_;
  const NodeCalls node_calls_;
  Quarantine quarantine_;

  Identity identity_;
  ProcessOptions options_;  // a copy, because the server changes its own
  std::map<raft::NodeId, std::string> folders_;
  std::optional<Hosting> hosting_;
  bool has_journal_ = false;               // as in the file `keyspaces`
  std::unique_ptr<SharedLog> shared_log_;  // null: each replica syncs its own log
  // Stopped, but their stores are open until their last handle closes.
  std::set<raft::NodeId> closing_;
  std::set<raft::NodeId> doomed_;  // those of them whose files are then deleted
  std::string used_backup_;        // is deleted once the replica is recorded
  std::map<raft::NodeId, std::string> failed_restores_;  // with their causes
  std::string last_problem_;                             // as logged
  bool lacks_room_ = false;                              // in this pass of follow_catalog()
  bool must_repeat_ = false;
  uint64_t next_journal_check_ms_ = 0;
  bool is_starting_ = true;  // on the server's thread
  std::thread thread_;

  std::mutex mutex_;  // guards what follows
  std::condition_variable wake_;
  std::vector<std::unique_ptr<HostedReplica>> unused_;  // without references
  // The replica of each keyspace that was last given up, and when.
  std::map<std::string, std::pair<raft::NodeId, uint64_t>> replaced_;
  bool has_work_ = false;
  bool is_stopping_ = false;
};

}  // namespace kvstore::node::runtime
