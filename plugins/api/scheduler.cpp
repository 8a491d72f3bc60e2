#include "api/scheduler.hpp"

#include <algorithm>

#include "api/call.hpp"

namespace kvstore::api {
namespace {

// A change can wake thousands of watches.  Between their turns, the loop reads new requests,
// responds to finished ones, and sends the output while it is still in the CPU's cache.
constexpr size_t kWakesPerTurnMin = 16;
// Other turns can be long, and a late keep-alive loses its lease.
constexpr size_t kTurnsPerBacklogMax = 16;
// A loop with more new calls leaves them to the host's thread, which works in parallel.
constexpr size_t kRunCallsMax = 2;

}  // namespace

template <typename Ready>
void Scheduler::enqueue(Ready ready, std::vector<Ready>* queue) {
  std::shared_ptr<Channel> self;  // the server may stop as soon as the lock is released
  {
    std::lock_guard lock(mutex_);
    const bool was_ready = has_ready();
    queue->push_back(std::move(ready));
    if (was_ready) return;
    self = shared_from_this();
  }
  wake();
}

void Scheduler::post(std::coroutine_handle<> coroutine) {
  enqueue(coroutine, &completed_);
}

void Scheduler::post(std::shared_ptr<Call> call) {
  enqueue(std::move(call), &woken_);
}

uint32_t Scheduler::defer_engine_call() {
  if (!context_->engine.is_complete()) return 0;
  if (deferred_calls_++ == 0) {
    loop().post([this] {
      const bool is_busy = std::exchange(deferred_calls_, 0) > kRunCallsMax;
      const kvs_call_runner* const runner = context_->call_runner;
      is_busy || runner == nullptr ? context_->engine.end_calls() : runner->run(runner->ctx);
    });
  }
  return KVS_CALL_MORE;
}

bool Scheduler::run_ready() {
  {
    std::lock_guard lock(mutex_);
    resuming_.swap(completed_);
    if (waking_.empty()) waking_.swap(woken_);
  }
  for (const std::coroutine_handle<> coroutine : resuming_) coroutine.resume();
  resuming_.clear();
  const size_t wakes = std::max(kWakesPerTurnMin, waking_.size() / kTurnsPerBacklogMax + 1);
  const size_t end = std::min(next_waking_ + wakes, waking_.size());
  while (next_waking_ < end) std::exchange(waking_[next_waking_++], nullptr)->on_wake();
  if (next_waking_ < waking_.size()) return true;
  waking_.clear();
  next_waking_ = 0;
  std::lock_guard lock(mutex_);
  return has_ready();
}

void Scheduler::add_waiter(uint64_t until_ns, Call* call) {
  waiters_.emplace(until_ns, call);
  set_due(waiters_.begin()->first);
}

void Scheduler::on_turn(uint32_t) {
  // Remove them now, because they may not run for several turns.
  while (!waiters_.empty() && waiters_.begin()->first <= loop().now_ns())
    waiters_.extract(waiters_.begin()).value().second->wake();
  const bool has_more = run_ready();
  if (has_more) wake();
  set_due(waiters_.empty() ? net::kNever : waiters_.begin()->first);
  if (is_stopping_ && !has_calls() && !has_more) leave();
}

void Scheduler::on_stop() {
  is_stopping_ = true;
  for (const auto& [until_ns, call] : waiters_) call->wake();
  wake();
}

}  // namespace kvstore::api
