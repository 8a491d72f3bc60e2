#include "rpc/scheduler.hpp"

#include <algorithm>

#include "rpc/call.hpp"

namespace kvstore::grpc {
namespace {

// A change can wake thousands of watches.  Between their turns, the loop reads new requests,
// responds to finished ones, and sends the output while it is still in the CPU's cache.
constexpr size_t kWakesPerTurn = 16;

}  // namespace

template <typename Ready>
void Scheduler::enqueue(Ready ready, std::vector<Ready>* queue) {
  std::shared_ptr<Channel> self;  // drain() may return as soon as the lock is released
  {
    std::lock_guard lock(mutex_);
    const bool was_ready = has_ready();
    queue->push_back(std::move(ready));
    if (was_ready) return;
    self = shared_from_this();
  }
  posted_.notify_one();
  wake();
}

void Scheduler::post(std::coroutine_handle<> coroutine) {
  enqueue(coroutine, &completed_);
}

void Scheduler::post(std::shared_ptr<Call> call) {
  enqueue(std::move(call), &woken_);
}

uint32_t Scheduler::defer_engine_call() {
  has_deferred_ = true;
  return KVS_CALL_MORE;
}

void Scheduler::end_round() {
  if (std::exchange(has_deferred_, false)) context_->engine->calls_end(context_->engine->ctx);
}

bool Scheduler::run_ready() {
  {
    std::lock_guard lock(mutex_);
    resuming_.swap(completed_);
    if (waking_.empty()) waking_.swap(woken_);
  }
  for (const std::coroutine_handle<> coroutine : resuming_) coroutine.resume();
  resuming_.clear();
  const size_t end = std::min(next_waking_ + kWakesPerTurn, waking_.size());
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
  if (run_ready()) wake();
  // A time in the past would fire again in this round, and could keep the loop from its sockets.
  set_due(waiters_.empty() ? net::kNever : std::max(waiters_.begin()->first, loop().now_ns() + 1));
  if (is_stopping_ && calls_ == 0) leave();
}

void Scheduler::on_stop() {
  is_stopping_ = true;
  for (const auto& [until_ns, call] : waiters_) call->wake();
  wake();
}

void Scheduler::drain() {
  while (calls_ != 0) {
    if (waking_.empty()) {
      std::unique_lock lock(mutex_);
      posted_.wait(lock, [this] { return has_ready(); });
    }
    run_ready();
    end_round();
  }
  while (run_ready()) continue;  // releases calls that were woken after they ended
}

}  // namespace kvstore::grpc
