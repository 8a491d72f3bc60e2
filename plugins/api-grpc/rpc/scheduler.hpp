// Resumes the calls of one event loop.
#pragma once

#include <atomic>
#include <condition_variable>
#include <coroutine>
#include <cstdint>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <kvstore/abi/api.h>
#include <kvstore/sdk/host.hpp>

#include "net/event_loop.hpp"
#include "net/work_pool.hpp"
#include "options.hpp"
#include "rpc/change.hpp"
#include "rpc/count_cache.hpp"
#include "rpc/scan_queue.hpp"

namespace kvstore::grpc {

class Call;
class RequestMetrics;

// State shared by the event loops of one plugin instance.  [any-thread]
struct Context {
  const sdk::Host host;
  const kvs_engine* const engine;
  const Options options;
  net::WorkPool* const pool;
  RequestMetrics* const metrics;
  std::atomic<uint64_t> memory_bytes{0};  // counted against options.max_memory_bytes
  CountCache counts{};
  RecentChanges changes{};
  ScanQueue scans{pool};
  // The newest revision that a transaction has returned, and that catch_up() has waited for.
  std::atomic<uint64_t> written_revision{0}, awaited_revision{0};
};

// A recent view of this node; see refresh_node().
struct NodeInfo {
  uint64_t cluster_id = 0;  // from the UUID and the group; 0: the node has no cluster yet
  uint64_t member_id = 0;
  std::string cluster_uuid;
  uint64_t term = 0;
  uint64_t revision = 0;
  bool has_leader = false;
  uint64_t refreshed_ns = 0;
  bool is_refreshing = false;
  std::vector<std::coroutine_handle<>> waiters;  // for the refresh in progress
};

// Lifecycle: make_shared, wake(), and pass end_round() to EventLoop::start().  Call drain() after
// EventLoop::join() and before the work pool stops.
//
// Concurrency: post() is [any-thread].  Everything else runs on the event loop.
class Scheduler final : public net::Channel {
 public:
  Scheduler(net::EventLoop* loop, Context* context) : Channel(loop), context_(context) {}

  // Resumes the coroutine in the next turn, ahead of any woken calls.
  void post(std::coroutine_handle<> coroutine);
  // Makes the call's wait() return.
  void post(std::shared_ptr<Call> call);
  // Returns the kvs_call flags that defer an engine call until end_round().
  uint32_t defer_engine_call();
  void end_round();
  // Runs the remaining calls to their end on this thread.
  void drain();

  void on_turn(uint32_t events) override;
  void on_stop() override;
  void on_abort() override { leave(); }

 private:
  friend class Call;
  int fd() const override { return kNoFd; }
  template <typename Ready>
  void enqueue(Ready ready, std::vector<Ready>* queue);
  bool has_ready() const { return !completed_.empty() || !woken_.empty(); }  // requires mutex_
  // Returns true if work is left.
  bool run_ready();
  void add_waiter(uint64_t until_ns, Call* call);

  Context* const context_;
  NodeInfo node_;
  uint64_t calls_ = 0;                            // handlers that have not returned
  std::set<std::pair<uint64_t, Call*>> waiters_;  // calls in wait(), by their timeouts
  bool is_stopping_ = false;
  bool has_deferred_ = false;
  std::vector<std::coroutine_handle<>> resuming_;
  std::vector<std::shared_ptr<Call>> waking_;
  size_t next_waking_ = 0;

  std::mutex mutex_;  // guards the members below
  std::condition_variable posted_;
  std::vector<std::coroutine_handle<>> completed_;  // at most one for each pending engine call
  std::vector<std::shared_ptr<Call>> woken_;        // each at most once
};

}  // namespace kvstore::grpc
