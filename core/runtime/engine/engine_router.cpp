#include "runtime/engine/engine_router.hpp"

#include <tuple>

#include "plugin/slice.hpp"
#include "plugin/status.hpp"
#include "runtime/keyspaces/replica_set.hpp"

namespace kvstore::node::runtime {
namespace {

template <typename... Args>
kvs_status refuse(const Status& why, Args... args) {
  return plugin::fill_error(std::get<kvs_error*>(std::tuple(args...)), why);
}

}  // namespace

// The engine validates the call later.  An older plugin's is shorter.
Bytes EngineRouter::keyspace_of(const kvs_call* call) const {
  constexpr size_t kEnd = offsetof(kvs_call, keyspace) + sizeof(kvs_slice);
  const bool has_name = call != nullptr && call->struct_size >= kEnd && call->keyspace.len != 0;
  return has_name ? plugin::to_bytes(call->keyspace) : Bytes(keyspace_);
}

template <auto kFunction, typename... Args>
kvs_status EngineRouter::route(void* ctx, const kvs_call* call, Args... args) noexcept {
  EngineRouter& router = of(ctx);
  const Bytes name = router.keyspace_of(call);
  const auto call_in = [&](const kvs_engine* to) {
    return (to->*kFunction)(to->ctx, call, args...);
  };
  if (name == kDefaultKeyspace) return call_in(router.default_.table());
  const Result<std::shared_ptr<HostedReplica>> replica = router.replicas_->serving(name);
  return replica ? call_in((*replica)->table(router.api_)) : refuse(replica.status(), args...);
}

template <auto kFunction, typename... Args>
kvs_status EngineRouter::guard(void* ctx, const kvs_call* call, Args... args) noexcept {
  if (of(ctx).removed_->load()) return refuse({Code::kClosed, kRemovedMessage}, args...);
  const Engine& home = of(ctx).default_.engine();
  if (home.is_host_only() && of(ctx).keyspace_of(call) == kDefaultKeyspace)
    return refuse(default_not_hosted(home.view()->membership), args...);
  return route<kFunction>(ctx, call, args...);
}

// The other functions take a handle, which knows its engine.
EngineRouter::EngineRouter(const ApiUse& use, size_t api, const ReplicaSet* replicas,
                           const std::atomic<bool>* removed)
    : keyspace_(use.keyspace),
      api_(api),
      replicas_(replicas),
      removed_(removed),
      default_(use.name),
      table_(*default_.table()) {
  table_.ctx = this;
  table_.txn = guard<&kvs_engine::txn>;
  table_.read_open = guard<&kvs_engine::read_open>;
  table_.upload_open = guard<&kvs_engine::upload_open>;
  table_.watch_open = guard<&kvs_engine::watch_open>;
  table_.blob_open = guard<&kvs_engine::blob_open>;
  table_.metrics = route<&kvs_engine::metrics>;
  table_.control = [](void* ctx, const kvs_call* call, const char* verb, auto... rest) noexcept {
    // These two tell the operator what happened.
    if (Bytes(verb) == "health" || Bytes(verb) == "cluster.status")
      return route<&kvs_engine::control>(ctx, call, verb, rest...);
    // They and the metrics may need a login, also on a host-only node.
    if (Bytes(verb) == "auth.login" && !of(ctx).removed_->load())
      return route<&kvs_engine::control>(ctx, call, verb, rest...);
    return guard<&kvs_engine::control>(ctx, call, verb, rest...);
  };
  table_.calls_end = [](void* ctx) noexcept {
    const kvs_engine* table = of(ctx).default_.table();
    table->calls_end(table->ctx);
    of(ctx).replicas_->end_calls();
  };
  // The limits are the same in all keyspaces.
  table_.get_extension = [](void* ctx, const char* id) noexcept -> const void* {
    if (id != nullptr && Bytes(id) == KVS_MEMBERSHIP_ID) return &of(ctx).membership_;
    const kvs_engine* table = of(ctx).default_.table();
    return table->get_extension(table->ctx, id);
  };
  membership_ = {sizeof membership_, 0, this,
                 [](void* ctx) noexcept { return uint32_t{of(ctx).removed_->load()}; }};
}

}  // namespace kvstore::node::runtime
