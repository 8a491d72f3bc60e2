#include "api/call.hpp"

#include <algorithm>
#include <utility>

#include "api/keyspace_cache.hpp"

namespace kvstore::api {

struct Call::Sleep : std::suspend_always {
  void await_suspend(std::coroutine_handle<> sleeper) const { call->sleeper_ = sleeper; }
  Call* call;
};

Call::Detached Call::run(std::shared_ptr<Call> self) {
  Scheduler& scheduler = *self->scheduler_;
  ++scheduler.calls_;
  co_await self->serve();
  self->is_cancelled_ = true;  // so that cancel() need not wake it
  if (--scheduler.calls_ == 0 && scheduler.is_stopping_) scheduler.wake();
}

void Call::explain(std::string_view keyspace, uint64_t group, sdk::EngineError* error) const {
  // The engine refuses kMissing with NOT_FOUND even if the keyspace has appeared since.
  const bool may_be_misdirected = error->status == KVS_E_UNREACHABLE ||
                                  (error->status == KVS_E_NOT_FOUND && group == Keyspace::kMissing);
  if (!may_be_misdirected || error->may_have_committed || may_have_written()) return;
  if (auto cause = scheduler_->context().misdirection(keyspace, group)) *error = std::move(*cause);
}

Task<> Call::sleep_in(std::string_view keyspace, uint64_t group, uint64_t until_ns) {
  co_await sleep(group == 0 ? until_ns : std::min(until_ns, now_ns() + 1'000 * net::kNsPerMs));
  if (group != 0 && scheduler_->context().is_replaced(keyspace, group))
    throw sdk::EngineError(KVS_E_CLOSED, kKeyspaceReplaced);
}

void Call::cancel() {
  if (!is_cancelled_.exchange(true)) wake();
}

void Call::wake() {
  if (!is_posted_.exchange(true)) scheduler_->post(shared_from_this());
}

void Call::on_wake() {
  is_posted_.store(false);
  was_woken_ = true;
  if (sleeper_) std::exchange(sleeper_, nullptr).resume();
}

Task<> Call::delay_refusal(uint64_t retry_after_ms) {
  constexpr uint64_t kDelayMsMax = 100;
  // At random, so that calls that were refused together do not return together.
  const uint64_t least_ms = std::min(retry_after_ms, kDelayMsMax / 2);
  const uint64_t delay_ms =
      least_ms + scheduler_->context().host.random_u64() % (kDelayMsMax - least_ms);
  const uint64_t until_ns = now_ns() + delay_ms * 1'000'000;
  while (now_ns() < until_ns && !is_cancelled() && !is_stopping()) co_await sleep(until_ns);
}

Task<> Call::sleep(uint64_t until_ns) {
  if (!was_woken_) {
    scheduler_->add_waiter(until_ns, this);
    const Sleep suspension{{}, this};
    co_await suspension;
    scheduler_->waiters_.erase({until_ns, this});
  }
  was_woken_ = false;
}

}  // namespace kvstore::api
