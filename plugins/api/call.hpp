// One request of a client, served by a coroutine.
#pragma once

#include <atomic>
#include <coroutine>
#include <cstdint>
#include <memory>
#include <string_view>

#include "api/context.hpp"
#include "api/task.hpp"

namespace kvstore::api {

// Lifecycle: make_shared, start().  The call keeps itself alive until serve() returns.  It always
// runs to its end: after cancel(), its next check_active() throws.
//
// Concurrency: runs on its event loop, except where noted.
class Call : public std::enable_shared_from_this<Call> {
 public:
  explicit Call(Scheduler* scheduler) : scheduler_(scheduler) {}
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;
  virtual ~Call() = default;

  // Runs serve() until it first waits.
  void start() { run(shared_from_this()); }
  // Tells the call that its client is gone.  Engine calls in progress still complete.
  void cancel();
  // [any-thread] Makes the current or the next sleep() return.  Never resumes the call itself.
  void wake();

  Scheduler& scheduler() const { return *scheduler_; }  // [any-thread]
  uint64_t now_ns() const { return scheduler_->loop().now_ns(); }
  bool is_stopping() const { return scheduler_->is_stopping_; }
  bool is_cancelled() const { return is_cancelled_; }  // [any-thread]

  // Waits for wake(), cancel(), the server's stop or the given time, and may return earlier.  One
  // at a time.
  Task<> sleep(uint64_t until_ns = net::kNever);
  // [any-thread] Throws an error of the protocol if no client waits for the response any more.
  virtual void check_active() const = 0;

  // [any-thread] Called for each transaction with the status KVS_OK, before the call resumes.
  virtual void note_transaction(const kvs_result&) noexcept {}
  // [any-thread] Returns true if a transaction or a verb of this call may have taken effect.
  bool may_have_written() const { return may_have_written_; }
  void set_may_have_written() { may_have_written_ = true; }

  // [any-thread] A rate limit may refuse only the first read or write of a call.  See
  // kvs_call.exempt.
  bool is_exempt() const { return is_exempt_; }
  void set_exempt() { is_exempt_ = true; }

 protected:
  // Delays the response to "rate_limited" briefly, so that a client that retries at once causes
  // little load.
  Task<> delay_refusal(uint64_t retry_after_ms);
  // Must not throw, and must not wait if it starts while is_stopping().
  virtual Task<> serve() = 0;
  // Replaces `error` with Context::misdirection() if that is its cause, and nothing was written.
  void explain(std::string_view keyspace, uint64_t group, sdk::EngineError* error) const;
  // Like sleep(), but throws if the keyspace is replaced.  A recovery waits for the handles of the
  // old replica, so a slow client must not keep them open.
  Task<> sleep_in(std::string_view keyspace, uint64_t group, uint64_t until_ns = net::kNever);

 private:
  friend class Scheduler;
  // A coroutine that frees itself.
  struct Detached {
    struct promise_type {
      promise_type() = default;
      Detached get_return_object() { return {}; }
      std::suspend_never initial_suspend() noexcept { return {}; }
      std::suspend_never final_suspend() noexcept { return {}; }
      void return_void() {}
      void unhandled_exception() { std::terminate(); }
    };
  };
  struct Sleep;
  static Detached run(std::shared_ptr<Call> self);
  void on_wake();

  Scheduler* const scheduler_;
  std::atomic<bool> is_cancelled_{false};
  std::atomic<bool> is_posted_{false};
  std::atomic<bool> may_have_written_{false};
  std::atomic<bool> is_exempt_{false};
  bool was_woken_ = false;
  std::coroutine_handle<> sleeper_;
};

}  // namespace kvstore::api
