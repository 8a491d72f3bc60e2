// Resumes the calls of one event loop.
#pragma once

#include <coroutine>
#include <cstdint>
#include <memory>
#include <mutex>
#include <set>
#include <utility>
#include <vector>

#include "net/event_loop.hpp"

namespace kvstore::api {

class Call;
class Context;

// It keeps its loop running until the last call has ended.
//
// Concurrency: post() is [any-thread].  Everything else runs on the event loop.
class Scheduler final : public net::Channel {
 public:
  Scheduler(net::EventLoop* loop, Context* context, size_t index)
      : Channel(loop), context_(context), index_(index) {}

  Context& context() const { return *context_; }  // [any-thread]
  size_t loop_index() const { return index_; }
  bool has_calls() const { return calls_ != 0; }

  // Resumes the coroutine in the next turn, ahead of any woken calls.
  void post(std::coroutine_handle<> coroutine);
  // Makes the call's wait() return.
  void post(std::shared_ptr<Call> call);
  // Returns the kvs_call flags that defer an engine call until the other connections have had
  // their turns, so that all their calls wake the engine only once.
  uint32_t defer_engine_call();

  void on_turn(uint32_t events) override;
  void on_stop() override;
  void on_abort() override {}  // calls end when their connections close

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
  const size_t index_;
  uint64_t calls_ = 0;                            // handlers that have not returned
  std::set<std::pair<uint64_t, Call*>> waiters_;  // calls in wait(), by their timeouts
  bool is_stopping_ = false;
  size_t deferred_calls_ = 0;
  std::vector<std::coroutine_handle<>> resuming_;
  std::vector<std::shared_ptr<Call>> waking_;
  size_t next_waking_ = 0;

  std::mutex mutex_;                                // guards the members below
  std::vector<std::coroutine_handle<>> completed_;  // at most one for each pending engine call
  std::vector<std::shared_ptr<Call>> woken_;        // each at most once
};

}  // namespace kvstore::api
