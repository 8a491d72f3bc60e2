#include "runtime/engine/removal_guard.hpp"

#include <tuple>
#include <utility>

#include "plugin/status.hpp"

namespace kvstore::node::runtime {

template <auto kFunction, typename... Args>
kvs_status RemovalGuard::guard(void* ctx, Args... args) noexcept {
  if (!of(ctx).removed_->load()) return (of(ctx).table()->*kFunction)(ctx, args...);
  return plugin::fill_error(std::get<kvs_error*>(std::tuple(args...)),
                            Status(Code::kClosed, kRemovedMessage));
}

RemovalGuard::RemovalGuard(std::string name, const std::atomic<bool>* removed)
    : Frontend(std::move(name)), removed_(removed), guarded_(*table()) {
  guarded_.txn = guard<&kvs_engine::txn>;
  guarded_.read_open = guard<&kvs_engine::read_open>;
  guarded_.upload_open = guard<&kvs_engine::upload_open>;
  guarded_.watch_open = guard<&kvs_engine::watch_open>;
  guarded_.blob_open = guard<&kvs_engine::blob_open>;
  guarded_.control = [](void* ctx, const kvs_call* call, const char* verb, auto... rest) noexcept {
    // These two tell the operator what happened.
    if (Bytes(verb) == "health" || Bytes(verb) == "cluster.status")
      return of(ctx).table()->control(ctx, call, verb, rest...);
    return guard<&kvs_engine::control>(ctx, call, verb, rest...);
  };
  guarded_.get_extension = [](void* ctx, const char* id) noexcept -> const void* {
    if (id != nullptr && Bytes(id) == KVS_MEMBERSHIP_ID) return &of(ctx).membership_;
    return of(ctx).table()->get_extension(ctx, id);
  };
  membership_ = {sizeof membership_, 0, guarded_.ctx,
                 [](void* ctx) noexcept { return uint32_t{of(ctx).removed_->load()}; }};
}

}  // namespace kvstore::node::runtime
