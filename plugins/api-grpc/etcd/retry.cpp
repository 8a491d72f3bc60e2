#include "etcd/retry.hpp"

#include "etcd/leader_guard.hpp"

namespace kvstore::grpc::etcd {
namespace {

constexpr uint64_t kRetryPauseNs = 50'000'000;

bool is_transient(kvs_status status) {
  return status == KVS_E_UNREACHABLE || status == KVS_E_INDETERMINATE || status == KVS_E_TIMEOUT ||
         status == KVS_E_BUSY || status == KVS_E_CANCELLED || status == KVS_E_CLOSED;
}

}  // namespace

Task<> retry(Call& call, std::function<Task<>()> attempt) {
  const uint64_t deadline_ns = engine_call(call).deadline_ns;
  RequestGuard guard(call);
  while (true) {
    try {
      Task<> guarded = guard.await(attempt());
      co_await guarded;
      co_return;
    } catch (const EngineError& error) {
      call.check_active();
      if (!is_transient(error.status) || call.now_ns() >= deadline_ns) throw;
      if (call.context().engine.is_removed()) throw;
    }
    // If it is this node that is stopping, wait() throws.
    const uint64_t resume_ns = call.now_ns() + kRetryPauseNs;
    while (call.now_ns() < resume_ns) co_await call.wait(resume_ns);
  }
}

}  // namespace kvstore::grpc::etcd
