#include "etcd/leader_guard.hpp"

#include <algorithm>
#include <exception>
#include <utility>

#include <kvstore/sdk/membership.hpp>
#include <kvstore/sdk/text/json.hpp>

#include <nlohmann/json.hpp>

namespace kvstore::grpc::etcd {
namespace {

// Returns true if this node was removed from its cluster or has not been added.
Task<bool> is_outside_cluster(Call& call) {
  bool is_outside = false;
  try {
    co_await control(call, kOwnCall, "health");
  } catch (const EngineError& error) {
    const auto report = sdk::parse_json<nlohmann::json>(error.json);
    const nlohmann::json::json_pointer is_member("/checks/membership/ok");
    is_outside = report.is_object() && !report.value(is_member, true);
  }
  co_return is_outside;
}

Task<> wake_after(Call& call, Task<> request, std::exception_ptr* failure) {
  try {
    co_await Task<>(std::move(request));
  } catch (...) {
    if (!*failure) *failure = std::current_exception();
  }
  call.wake();
}

}  // namespace

Task<> LeaderGuard::wait(uint64_t until_ns) {
  co_await call_.wait(std::min(until_ns, due_ns_));
  if (call_.now_ns() < due_ns_) co_return;
  if (call_.context().engine.is_removed()) throw etcd_error(Code::kUnavailable, "server stopped");
  co_await refresh_node(call_);
  due_ns_ = call_.now_ns() + kIntervalNs;
  misses_ = call_.node().has_leader ? 0 : misses_ + 1;
  if (misses_ < kMissesMax) co_return;
  misses_ = 0;
  if (call_.metadata().requires_leader) throw etcd_error(Code::kUnavailable, "no leader");
  // Clients rely on a removed member of etcd to exit.
  const bool is_outside = co_await is_outside_cluster(call_);
  if (is_outside) throw etcd_error(Code::kUnavailable, "server stopped");
}

Task<bool> LeaderGuard::receive(Message* request) {
  while (true) {
    const Input input = call_.try_receive(request);
    if (input != Input::kLater) co_return input == Input::kMessage;
    co_await wait();
  }
}

Task<> RequestGuard::await(Task<> request) {
  return call_.metadata().requires_leader ? supervise(std::move(request)) : std::move(request);
}

Task<> RequestGuard::supervise(Task<> request) {
  std::exception_ptr failure;
  Task<> pending = wake_after(call_, std::move(request), &failure);
  try {
    while (!pending.await_ready()) co_await check();
  } catch (const Status& status) {
    call_.fail_early(status);
    failure = std::current_exception();
  } catch (...) {  // NOLINT(bugprone-empty-catch): the node is stopping, which ends the request too
  }
  co_await pending;
  if (failure) std::rethrow_exception(failure);
}

Task<> RequestGuard::check() {
  co_await call_.wait(due_ns_);
  if (call_.now_ns() < due_ns_) co_return;
  co_await refresh_node(call_);
  due_ns_ = call_.now_ns() + kIntervalNs;
  misses_ = call_.node().has_leader ? 0 : misses_ + 1;
  if (misses_ >= kMissesMax) throw etcd_error(Code::kUnavailable, "no leader");
}

}  // namespace kvstore::grpc::etcd
