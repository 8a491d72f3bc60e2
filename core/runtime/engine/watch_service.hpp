// The watch thread. It runs a kv::WatchHub fed by the apply thread, and manages the watch handles
// of the front ends.
//
// Lifecycle: attach(), start(), cancel_all(), stop(). Handles may be closed until the service is
// destroyed. Concurrency: [any-thread], except start() and stop(). All callbacks run on the thread
// `kvs-watch`. The cost to the apply thread is an atomic store, plus a wakeup if there are watches
// and the watch thread is idle. It waits only in await_live_scan().
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <thread>
#include <unordered_map>
#include <vector>

#include <kvstore/abi/api.h>
#include <kvstore/sdk/fair_share.hpp>

#include "base/status.hpp"
#include "kv/apply/state_machine.hpp"
#include "kv/watch/watch_hub.hpp"
#include "runtime/auth/verdict.hpp"
#include "runtime/fatal.hpp"
#include "runtime/load/load_monitor.hpp"

namespace kvstore::node::runtime {

class Gate;

class WatchService {
 public:
  // Interval between progress notifications for idle watches that requested them.
  static constexpr uint64_t kProgressMs = 1'000;

  // `store` and `machine` must outlive the service.
  WatchService(kv::Store* store, kv::StateMachine* machine, uint64_t watches_max,
               const kv::WatchLimits& limits, FailedReadFn on_failed_read);
  ~WatchService();

  // Both must exist until stop() has returned.
  void attach(Gate* gate, LoadMonitor* load) {
    gate_ = gate;
    load_ = load;
  }
  void start();
  void stop();

  // [apply-thread] Reports that `revision` is visible to new views.
  void advanced(uint64_t revision);
  // [apply-thread] Waits briefly until the watches that are not behind have the changes below
  // `revision`.
  void await_live_scan(uint64_t revision);

  // Opens a watch and sets *out before the first callback. A from_revision of 0 selects the changes
  // after this call. Errors: BUSY at watches_max or at the share of `limited_user`, COMPACTED, or
  // CLOSED after cancel_all().
  // With allow_compacted, the callback reports COMPACTED instead. Returns an id for admit().
  Result<uint64_t> open(kv::WatchOptions options, bool allow_compacted, uint64_t limited_user,
                        ClientName client, kvs_watch_fn fn, void* user, kvs_watch** out);
  // Lets the watch deliver changes, or ends it with the verdict's status. It may already be closed.
  void admit(uint64_t id, Verdict verdict);
  void credit(kvs_watch* watch, uint32_t batches);
  void request_progress(kvs_watch* watch);
  void close(kvs_watch* watch);

  // Ends every watch with CANCELLED and waits until all are notified. Later calls of open() fail.
  void cancel_all();

  uint64_t watches() const { return watches_.load(std::memory_order_relaxed); }

 private:
  friend struct ::kvs_watch;
  struct Command {
    enum class Kind : uint8_t { kOpen, kAdmit, kCredit, kProgress, kClose, kCancelAll };
    Kind kind;
    kvs_watch* watch = nullptr;
    uint64_t number = 0;                    // kAdmit: the id; kCredit: batches
    std::shared_ptr<Verdict> verdict = {};  // kAdmit
  };

  void run();
  // Waits for work. Returns false when the thread should exit.
  bool wait(bool more, std::vector<Command>* commands);
  void execute(const Command& command);
  void start_watch(kvs_watch* watch, Verdict verdict);
  void report_progress(kvs_watch* watch);
  // Ends a watch. Everything up to `revision` has been delivered.
  void end(kvs_watch* watch, Code code, uint64_t revision);
  // Checks the watch again if the rules have changed.
  Status check_access(kvs_watch* watch);
  // Returns false if changes up to `last` must not be delivered. Then it ends the watch.
  bool may_deliver(kvs_watch* watch, uint64_t first, uint64_t last);
  void end_refused_watches();
  void end_unconfirmed_watches();
  void report_usage(kvs_watch* watch);
  void report_load();
  bool step();
  void push(Command command);
  // Calls `fn` of the watch unless it is closed.
  void call(kvs_watch* watch, Code code, const std::vector<kvs_event>& events, uint64_t revision);

  kv::StateMachine* const machine_;
  const uint64_t watches_max_;
  sdk::FairShare shares_{watches_max_};
  const FailedReadFn on_failed_read_;
  Gate* gate_ = nullptr;
  LoadMonitor* load_ = nullptr;
  std::atomic<uint64_t> watches_{0};
  std::atomic<uint64_t> revision_{0};
  std::atomic<bool> sleeping_{false};  // the thread waits for a new revision or a command

  std::mutex mutex_;
  std::condition_variable wake_;
  std::condition_variable called_;  // a callback returned, or all watches were cancelled
  std::condition_variable scanned_;
  uint64_t live_revision_ = 0;  // of the hub, after its last step
  std::vector<Command> commands_;
  uint64_t last_id_ = 0;
  kvs_watch* in_call_ = nullptr;
  uint64_t waiting_ = 0;  // threads waiting on called_
  bool running_ = false;
  bool stopping_ = false;
  bool cancelled_ = false;
  bool all_notified_ = false;
  std::thread thread_;
  std::thread::id thread_id_;

  kv::WatchHub hub_;                               // this and the following: watch thread only
  std::unordered_map<uint64_t, kvs_watch*> open_;  // by id
  uint64_t rules_seen_ = 0;  // all watches were checked against this revision of the rules
  uint64_t seen_ = 0;
  uint64_t progress_due_ms_ = 0;
  uint64_t reported_revision_ = 0;  // the newest one at the last report_load()
  std::vector<kvs_item> items_;
  std::vector<kvs_origin> origins_;
  std::vector<kvs_event> events_;
};

}  // namespace kvstore::node::runtime
