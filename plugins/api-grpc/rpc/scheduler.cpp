#include "rpc/scheduler.hpp"

#include <algorithm>

#include "rpc/call.hpp"

namespace kvstore::grpc {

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

void Scheduler::run_ready() {
  {
    std::lock_guard lock(mutex_);
    running_.swap(ready_);
  }
  for (Ready& ready : running_) {
    if (auto* call = std::get_if<std::shared_ptr<Call>>(&ready)) {
      (*call)->on_wake();
    } else {
      std::get<std::coroutine_handle<>>(ready).resume();
    }
  }
  running_.clear();
}

void Scheduler::add_waiter(uint64_t until_ns, Call* call) {
  waiters_.emplace(until_ns, call);
  set_due(waiters_.begin()->first);
}

void Scheduler::on_turn(uint32_t) {
  for (const auto& [until_ns, call] : waiters_) {
    if (until_ns > loop().now_ns()) break;
    call->wake();
  }
  run_ready();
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
    {
      std::unique_lock lock(mutex_);
      posted_.wait(lock, [this] { return !ready_.empty(); });
    }
    run_ready();
    end_round();
  }
  run_ready();  // releases calls that were woken after they ended
}

}  // namespace kvstore::grpc
