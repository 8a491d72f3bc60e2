// The only writer of the state. It applies committed entries in batches, completes proposals and
// installs snapshots. The pool syncs and hashes the state in the background.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <variant>
#include <vector>

#include "kv/apply/state_machine.hpp"
#include "kv/read/state_hash.hpp"
#include "node/node.hpp"
#include "node/ports.hpp"
#include "plugin/state_store.hpp"
#include "runtime/fatal.hpp"
#include "runtime/replica/repair_tools.hpp"
#include "runtime/thread_pool.hpp"
#include "runtime/worker.hpp"

namespace kvstore::node::runtime {

class ApplyThread : public StatePort {
 public:
  struct Callbacks {
    std::function<void(const AppliedReport&)> applied;
    // Reports the visible revision after each batch and each snapshot install.
    std::function<void(uint64_t revision)> advanced;
    // Runs before a client's compaction discards the changes below `revision`. May wait briefly.
    std::function<void(uint64_t revision)> compacting;
    std::function<void(raft::LogId durable)> synced;
    // Reports the hash of the state immediately after the Checkpoint at `index`.
    std::function<void(uint64_t index, const Result<kv::StateHash>&)> hashed;
    FailedReadFn on_failed_read;
    FatalFn fatal;
  };

  // The pointers must outlive the thread.
  ApplyThread(plugin::StateStore* store, kv::StateMachine* machine, RepairTools* repair,
              ThreadPool* pool, Callbacks callbacks)
      : store_(store),
        machine_(machine),
        repair_(repair),
        callbacks_(std::move(callbacks)),
        syncer_(pool),
        hasher_(pool) {}
  ~ApplyThread() override {
    stop();
    stop_hashing();
  }

  void start();
  void stop();
  // Cancels the hash in progress. Call it after stop().
  void stop_hashing();

  void apply(ApplyBatch batch) override;
  void sync() override;
  // Blocks until the state is durable.  [any-thread]
  Result<kvs_log_id> sync_now();
  void read_lease_keys(uint64_t lease, const std::string& after, uint64_t limit,
                       std::function<void(Result<kv::LeaseKeys>)> done) override;
  void read_key_ttl(const std::string& key, std::function<void(Result<kv::KeyTtl>)> done) override;
  void read_namespaces(std::function<void(Result<std::vector<kv::Namespace>>)> done) override;
  using Replace = std::function<Status(const kv::AppliedMark&)>;  // durable on return
  // Replaces the state. Ordered with apply(). On success, `done` runs on the apply thread.
  void install(Replace replace, raft::SnapshotMeta meta,
               std::function<void(const AppliedReport&)> done);

 private:
  struct Install {
    Replace replace;
    raft::SnapshotMeta meta;
    std::function<void(const AppliedReport&)> done;
  };
  using StateRead = std::function<void()>;
  using Task = std::variant<ApplyBatch, Install, StateRead>;

  void run(std::vector<Task>* tasks);
  Status apply_group(std::span<ApplyBatch*> group);
  Status apply_entries();
  Status apply_part(std::span<const kv::LogEntry> entries);
  bool is_awaited(uint64_t index) const;
  Status on_checkpoint(const kv::LogEntry& entry);
  void queue_hash(std::shared_ptr<kv::View> view, uint64_t index);
  Status run_install(Install* install);
  template <typename T, typename Function>
  void post_read(Function read, std::function<void(Result<T>)> done);
  AppliedReport report();

  plugin::StateStore* store_;
  kv::StateMachine* machine_;
  RepairTools* repair_;
  Callbacks callbacks_;
  Worker<Task> worker_;
  std::mutex sync_mutex_;  // a plugin gets one sync at a time
  TaskQueue syncer_;
  TaskQueue hasher_;
  std::atomic<bool> cancels_hash_{false};
  bool failed_ = false;           // [apply-thread]
  std::span<ApplyBatch*> group_;  // that is being applied
  std::vector<kv::LogEntry> entries_;
  std::vector<kv::CommandResult> results_;
};

}  // namespace kvstore::node::runtime
