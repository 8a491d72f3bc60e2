// The interface of a node to API plugins: one kvs_engine table per front end.
//
// Lifecycle: constructed before the front ends and destroyed after them. The Node completes all
// requests before the front ends stop.
// Concurrency: [any-thread]. Completions run on the node's threads, so they should only post
// work and return.
//
// Source files:
//   engine.cpp          the tables
//   engine_blob.cpp     snapshot downloads
//   engine_control.cpp  verbs and metrics
//   engine_read.cpp     readers
//   engine_txn.cpp      writes and uploads
//   engine_watch.cpp    watches
#pragma once

#include <atomic>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <string>

#include <kvstore/abi/api.h>
#include <kvstore/abi/limits.h>

#include "kv/apply/state_machine.hpp"
#include "node/node.hpp"
#include "node/ports.hpp"
#include "plugin/slice.hpp"
#include "plugin/state_store.hpp"
#include "runtime/audit/record.hpp"
#include "runtime/auth/auth_startup.hpp"
#include "runtime/auth/auth_verbs.hpp"
#include "runtime/auth/gate.hpp"
#include "runtime/engine/mirror_verbs.hpp"
#include "runtime/engine/watch_service.hpp"
#include "runtime/fatal.hpp"
#include "runtime/options.hpp"
#include "runtime/raft_thread.hpp"

namespace kvstore::node::runtime {

class KeyCounts;

class Engine {
 public:
  struct Parts {
    RaftThread* raft_thread = nullptr;
    plugin::StateStore* state = nullptr;
    kv::StateMachine* machine = nullptr;
    KeyCounts* key_counts = nullptr;
    WatchService* watches = nullptr;
    Clock* clock = nullptr;
    EngineBudgets* budgets = nullptr;
    GateResources* gate_resources = nullptr;
    std::function<std::string()> metrics_text;  // Prometheus exposition
    FailedReadFn on_failed_read;
    AuditLog* audit = nullptr;  // null: off
    // Handles share it, so that a replica which is deleted outlives them.  Empty in `default`.
    std::weak_ptr<void> owner = {};
    ThreadPool* pool = nullptr;
  };

  // The engine table for one front end. Must outlive the front end.
  class Frontend {
   public:
    explicit Frontend(std::string name);
    Frontend(const Frontend&) = delete;
    Frontend& operator=(const Frontend&) = delete;
    // Call before the front end starts. It may be opened earlier.
    void attach(Engine* engine) { engine_ = engine; }
    const kvs_engine* table() const { return &table_; }
    bool is_attached() const { return engine_ != nullptr; }
    Engine& engine() { return *engine_; }
    const std::string& name() const { return name_; }
    // Begins the record of a request. The arguments are an AuditAction, or a verb and its JSON.
    template <typename... What>
    AuditRecord audit(kvs_call call, What... what) const {
      call.keyspace = plugin::to_slice(engine_->audited_keyspace_);
      return {engine_->parts().audit, name_, call, what...};
    }
    MeterPtr meter(const kvs_call& call, Bytes operation, RequestMeter::Kind kind) const {
      return std::make_shared<RequestMeter>(&engine_->load_, call, operation, kind);
    }

   private:
    Engine* engine_ = nullptr;
    std::string name_;  // instance name; selects the leader's API address in results
    kvs_engine table_{};
  };

  Engine(const Parts& parts, const ReplicaOptions& options);
  ~Engine() {
    stop();
    --parts_.budgets->keyspaces;
  }
  // Stops its threads. Call after the front ends have stopped.
  void stop() {
    gate_.stop();
    mirror_verbs_.stop();
  }

  // The newest view of the node, for leader names and addresses.
  void publish(std::shared_ptr<const NodeView> view);
  std::shared_ptr<const NodeView> view() const;
  bool is_host_only() const { return is_host_only_.load(); }

  // [raft-thread]
  void publish(const LocalReads& reads);
  void after_round(const Node& node) {
    is_alone_.store(node.is_alone(), std::memory_order_relaxed);
    auth_startup_.after_round(node);
  }
  // Reports damage to the node, and returns the error for the client.  `what` has failed.
  Status damage_error(const Status& why, const std::string& what) const;
  // Returns whether the applied state can serve this read right now.
  bool can_read_locally(const kvs_read_options& options) const;

  const Parts& parts() const { return parts_; }
  const EngineLimits& limits() const { return limits_; }
  const kvs_limits* public_limits() const { return &public_limits_; }
  Gate& gate() { return gate_; }
  LoadMonitor& load() { return load_; }
  AuthVerbs& auth_verbs() { return auth_verbs_; }
  MirrorVerbs& mirror_verbs() { return mirror_verbs_; }
  Budget& proposals() { return parts_.budgets->proposals; }
  Budget& reads() { return parts_.budgets->reads; }
  Budget& readers() { return parts_.budgets->readers; }
  Budget& uploads() { return parts_.budgets->uploads; }
  Budget& blobs() { return parts_.budgets->blobs; }

  // Readers that hold a view of the state, the oldest view first.
  struct ViewHolders {
    std::mutex mutex;
    std::list<kvs_reader*> readers;
    std::atomic<bool> contended{false};  // a thread needs a view, and none is idle
  };
  ViewHolders& view_holders() { return view_holders_; }
  EngineBudgets::OpenUploads& open_uploads() { return parts_.budgets->open_uploads; }

  // Makes every later blob read fail with CANCELLED. Called when the node stops or fails.
  void stop_blobs() { blobs_stopped_.store(true); }
  bool blobs_stopped() const { return blobs_stopped_.load(); }
  // Likewise for readers, when the replica is about to be deleted.
  void retire() { is_retired_.store(true); }
  bool is_retired() const { return is_retired_.load(); }
  // A download's view pins disk space, so its idle timeout is shorter while the disk is nearly
  // full.
  void set_disk_low(bool is_low) { disk_low_.store(is_low); }
  bool disk_low() const { return disk_low_.load(); }

  // Puts rejected because their lease does not exist, or because there are too many leases.
  std::atomic<uint64_t>& puts_without_lease() { return puts_without_lease_; }
  std::atomic<uint64_t>& puts_above_leases() { return puts_above_leases_; }
  // Writes that timed out or found no leader, and that are not in the metrics yet.
  std::atomic<uint64_t>& failed_proposals() { return failed_proposals_; }

  uint64_t next_upload_id();
  // The keyspace's share of a Budget.  Its requests pile up while it has no quorum.
  uint64_t share() const {
    return parts_.budgets->keyspaces > 1 ? reinterpret_cast<uintptr_t>(this) : 0;
  }

 private:
  // Returns an empty string until the node has joined a cluster.
  std::string cluster_id() const;

  Parts parts_;
  const std::string audited_keyspace_;  // empty for `default`
  EngineLimits limits_;
  const kvs_limits public_limits_{sizeof(kvs_limits),    0,
                                  limits_.key_bytes_max, limits_.value_bytes_max,
                                  limits_.txn_ops_max,   limits_.readers_max};
  ViewHolders view_holders_;
  std::atomic<bool> blobs_stopped_{false};
  std::atomic<bool> is_host_only_{false};
  std::atomic<bool> is_alone_{false};
  std::atomic<bool> is_retired_{false};
  std::atomic<bool> disk_low_{false};
  std::atomic<uint64_t> puts_without_lease_{0};
  std::atomic<uint64_t> puts_above_leases_{0};
  std::atomic<uint64_t> failed_proposals_{0};
  std::atomic<uint64_t> upload_seed_;
  std::atomic<uint64_t> lease_until_ms_{0};
  std::atomic<uint64_t> commit_index_{0};
  std::atomic<uint64_t> fresh_ms_{0};
  mutable std::mutex view_mutex_;
  std::shared_ptr<const NodeView> view_;
  LoadMonitor load_;
  Gate gate_;
  AuthVerbs auth_verbs_;
  AuthStartup auth_startup_;
  MirrorVerbs mirror_verbs_;
};

// Fills in the fields common to all results: leader, message and log position. The strings are
// borrowed from the arguments.
kvs_result make_result(Code code, const std::string& message, raft::LogId at, const NodeView* view,
                       const std::string& frontend);

// The result of a request that did not start. It reveals nothing about the cluster.
class RefusalResult {
 public:
  // Borrows the verdict.
  explicit RefusalResult(const Verdict& verdict);
  RefusalResult(const RefusalResult&) = delete;
  const kvs_result* get() const { return &result_; }

 private:
  std::string json_;
  kvs_result result_;
};

// Returns true if the raft thread may wait for calls_end() before it sees the request.
inline bool may_defer(uint32_t call_flags, const Verdict& verdict) {
  return (call_flags & KVS_CALL_MORE) != 0 && !verdict.deferred;
}

// ---- entries of the table, by file; ctx is the Frontend
// engine_control.cpp
kvs_status engine_control(void* ctx, const kvs_call* c, const char* verb, const kvs_slice* json,
                          kvs_done done, void* user, kvs_error* err) noexcept;
kvs_status engine_metrics(void* ctx, const kvs_call* c, kvs_slice_sink text, void* sctx,
                          kvs_error* err) noexcept;
// engine_txn.cpp
kvs_status engine_txn(void* ctx, const kvs_call* c, const kvs_txn* t, kvs_done done, void* user,
                      kvs_error* err) noexcept;
kvs_status engine_upload_open(void* ctx, const kvs_call* c, uint64_t total_bytes, kvs_upload** out,
                              kvs_error* err) noexcept;
kvs_status engine_upload_write(kvs_upload* u, const kvs_slice* chunk, kvs_done done, void* user,
                               kvs_error* err) noexcept;
void engine_upload_close(kvs_upload* u) noexcept;
// engine_read.cpp
// Releases the oldest idle view. Its reader opens a new view at the same revision when it resumes.
// Waits briefly if all views are in use. Returns false if no reader holds a view.
bool release_oldest_view(Engine::ViewHolders* holders);
// Releases every idle view, because a store cannot reuse space that a view pins.
void release_idle_views(Engine::ViewHolders* holders);
kvs_status engine_read_open(void* ctx, const kvs_call* c, const kvs_read_options* o,
                            kvs_read_done done, void* user, kvs_reader** now,
                            kvs_error* err) noexcept;
kvs_status engine_read_revision(kvs_reader* r, uint64_t* revision, kvs_error* err) noexcept;
kvs_status engine_get(kvs_reader* r, const kvs_slice* key, kvs_item_sink sink, void* sctx,
                      kvs_error* err) noexcept;
kvs_status engine_scan(kvs_reader* r, const kvs_range* range, uint32_t flags, uint64_t limit,
                       uint64_t bytes_max, kvs_item_sink sink, void* sctx, kvs_slice_sink cursor,
                       kvs_error* err) noexcept;
kvs_status engine_history(kvs_reader* r, const kvs_history_options* options, kvs_event_sink sink,
                          void* sctx, kvs_slice_sink cursor, uint64_t* oldest,
                          kvs_error* err) noexcept;
kvs_status engine_count(kvs_reader* r, const kvs_range* range, uint64_t* out,
                        kvs_error* err) noexcept;
kvs_status engine_value_read(kvs_reader* r, const kvs_slice* key, uint64_t offset, uint64_t bytes,
                             kvs_slice_sink sink, void* sctx, kvs_error* err) noexcept;
void engine_read_close(kvs_reader* r) noexcept;
// engine_blob.cpp
kvs_status engine_blob_open(void* ctx, const kvs_call* c, const char* what, kvs_blob** out,
                            kvs_error* err) noexcept;
kvs_status engine_blob_read(kvs_blob* b, uint64_t bytes_max, kvs_slice_sink sink, void* sctx,
                            kvs_error* err) noexcept;
void engine_blob_close(kvs_blob* b) noexcept;
// engine_watch.cpp and, for handles, watch_service.cpp
kvs_status engine_watch_open(void* ctx, const kvs_call* c, const kvs_watch_options* o,
                             kvs_watch_fn fn, void* user, kvs_watch** out, kvs_error* err) noexcept;
void engine_watch_credit(kvs_watch* w, uint32_t batches) noexcept;
void engine_watch_progress(kvs_watch* w) noexcept;
void engine_watch_close(kvs_watch* w) noexcept;

}  // namespace kvstore::node::runtime
