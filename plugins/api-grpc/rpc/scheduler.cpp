#include "rpc/scheduler.hpp"

#include <algorithm>

#include "rpc/call.hpp"

namespace kvstore::grpc {
namespace {

// A change can wake thousands of watches.  Between their turns, the loop reads new requests, and
// sends the output while it is still in the CPU's cache.
constexpr size_t kWakesPerTurn = 16;

}  // namespace

void Scheduler::post(Ready ready) {
  std::shared_ptr<Channel> self;  // drain() may return as soon as the lock is released
  {
    std::lock_guard lock(mutex_);
    ready_.push_back(std::move(ready));
    if (ready_.size() > 1) return;
    self = shared_from_this();
  }
  posted_.notify_one();
  wake();
}

uint32_t Scheduler::defer_engine_call() {
  has_deferred_ = true;
  return KVS_CALL_MORE;
}

void Scheduler::end_round() {
  if (std::exchange(has_deferred_, false)) context_->engine->calls_end(context_->engine->ctx);
}

bool Scheduler::run_ready() {
  if (running_.empty()) {
    std::lock_guard lock(mutex_);
    running_.swap(ready_);
  }
  for (size_t wakes = 0; next_running_ < running_.size() && wakes < kWakesPerTurn;) {
    const Ready ready = std::move(running_[next_running_++]);
    if (auto* call = std::get_if<std::shared_ptr<Call>>(&ready)) {
      ++wakes;
      (*call)->on_wake();
    } else {
      std::get<std::coroutine_handle<>>(ready).resume();
    }
  }
  if (next_running_ < running_.size()) return true;
  running_.clear();
  next_running_ = 0;
  std::lock_guard lock(mutex_);
  return !ready_.empty();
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
    if (running_.empty()) {
      std::unique_lock lock(mutex_);
      posted_.wait(lock, [this] { return !ready_.empty(); });
    }
    run_ready();
    end_round();
  }
  while (run_ready()) continue;  // releases calls that were woken after they ended
}

}  // namespace kvstore::grpc
