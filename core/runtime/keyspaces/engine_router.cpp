#include "runtime/keyspaces/engine_router.hpp"

#include <algorithm>
#include <tuple>

#include <nlohmann/json.hpp>

#include "kv/mirror/state.hpp"
#include "node/json_bytes.hpp"
#include "node/verb_table.hpp"
#include "plugin/slice.hpp"
#include "plugin/status.hpp"
#include "runtime/keyspaces/replica_registry.hpp"

namespace kvstore::node::runtime {
namespace {

template <typename... Args>
kvs_status refuse(const Status& why, Args... args) {
  return plugin::fill_error(std::get<kvs_error*>(std::tuple(args...)), why);
}

}  // namespace

// The engine validates the call later.  An older plugin's is shorter.
Bytes EngineRouter::keyspace_of(const kvs_call* call) const {
  const bool has_name = call != nullptr && KVS_COVERS(call, keyspace) && call->keyspace.len != 0;
  return has_name ? plugin::to_bytes(call->keyspace) : Bytes(keyspace_);
}

Result<std::string> EngineRouter::describe(Bytes keyspace) {
  const std::shared_ptr<const NodeView> home = default_.engine().view();
  const Result<ReplicaRegistry::Location> found = replicas_->locate(keyspace, *home);
  if (!found) return found.status();
  nlohmann::json out{
      {"group", found->group},
      {"cluster_id", found->cluster != wire::ClusterId{} ? cluster_id_text(found->cluster) : ""},
      {"hosted", found->is_hosted},
      {"hosts", nlohmann::json::array()}};
  for (const auto& [name, addresses] : found->hosts) {
    nlohmann::json host{{"node_id", name}};
    for (const auto& [api, address] : addresses) {
      if (api == default_.name()) host["api_address"] = address;
    }
    out["hosts"].push_back(std::move(host));
  }
  return text_of(out);
}

std::string EngineRouter::site_of(Bytes keyspace, bool is_foreign) {
  const auto site_in = [is_foreign](const Engine& engine) -> std::string {
    if (const auto role = engine.parts().machine->role()) return role->site_text(is_foreign);
    return is_foreign ? kv::MirrorState().site_text(true) : "";
  };
  const Engine& home = default_.engine();
  if (keyspace == kDefaultKeyspace) {
    if (!home.is_host_only()) return site_in(home);
  } else if (const auto replica = replicas_->serving(keyspace, 0)) {
    return site_in(*(*replica)->replica().engine());
  }
  return site_without_replica(keyspace, is_foreign);
}

// Neither value has an epoch, so that no client takes it for a role.
std::string EngineRouter::site_without_replica(Bytes keyspace, bool is_foreign) {
  const Engine& home = default_.engine();
  const Result<ReplicaRegistry::Location> found = replicas_->locate(keyspace, *home.view());
  if (!found) {
    if (home.is_host_only()) return "absent";  // it cannot tell whether its cluster is a standby
    const auto role = home.parts().machine->role();
    return role && !role->is_primary() ? "absent" : "";
  }
  if (!is_foreign) return "";  // "not_hosted" names the hosts
  std::string text = "elsewhere";
  const auto is_visible = [](char c) { return c > ' ' && c <= '~'; };
  for (const auto& [name, addresses] : found->hosts) {
    for (const auto& [api, address] : addresses) {
      if (api == default_.name() && !address.empty() && std::ranges::all_of(address, is_visible))
        text.append(" ").append(address);
    }
  }
  return text;
}

template <auto kFunction, typename... Args>
kvs_status EngineRouter::route(void* ctx, const kvs_call* call, Args... args) noexcept {
  EngineRouter& router = of(ctx);
  const Bytes name = router.keyspace_of(call);
  const auto call_in = [&](const kvs_engine* to) {
    return (to->*kFunction)(to->ctx, call, args...);
  };
  const uint64_t group = call != nullptr && KVS_COVERS(call, group) ? call->group : 0;
  if (name == kDefaultKeyspace && group == 0) return call_in(router.default_.table());
  const Result<std::shared_ptr<HostedReplica>> replica = router.replicas_->serving(name, group);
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
EngineRouter::EngineRouter(const ApiUse& use, size_t api, const ReplicaRegistry* replicas,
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
    // The status tells the operator what happened.  It and the metrics may need a login, also on a
    // host-only node.
    const Verb& row = verb_named(verb);
    if (row.availability >= Verb::Availability::kStatus ||
        (row.server == Verb::Server::kLogin && !of(ctx).removed_->load()))
      return route<&kvs_engine::control>(ctx, call, verb, rest...);
    return guard<&kvs_engine::control>(ctx, call, verb, rest...);
  };
  table_.calls_end = [](void* ctx) noexcept {
    const kvs_engine* table = of(ctx).default_.table();
    table->calls_end(table->ctx);
    of(ctx).replicas_->end_calls();
  };
  // The other keyspaces stay on their common thread, which sends their messages together.
  runner_ = {sizeof runner_, 0, this, [](void* ctx) noexcept {
               of(ctx).replicas_->end_calls();
               of(ctx).default_.engine().parts().raft_thread->run_calls();
             }};
  // The limits are the same in all keyspaces.
  table_.get_extension = [](void* ctx, const char* id) noexcept -> const void* {
    if (id != nullptr && Bytes(id) == sdk::SiteTable::kId) return &of(ctx).site_;
    if (id != nullptr && Bytes(id) == sdk::FeatureLevelTable::kId) return &of(ctx).level_;
    if (id != nullptr && Bytes(id) == KVS_MEMBERSHIP_ID) return &of(ctx).membership_;
    if (id != nullptr && Bytes(id) == KVS_CALL_RUNNER_ID) return &of(ctx).runner_;
    if (id != nullptr && Bytes(id) == KVS_KEYSPACES_ID) return &of(ctx).keyspaces_;
    const kvs_engine* table = of(ctx).default_.table();
    return table->get_extension(table->ctx, id);
  };
  membership_ = {sizeof membership_, 0, this,
                 [](void* ctx) noexcept { return uint32_t{of(ctx).removed_->load()}; }};
  level_.ctx = this;
  level_.level = [](void* ctx) noexcept -> uint32_t {
    return of(ctx).default_.engine().view()->identity.version_min;
  };
  site_.ctx = this;
  site_.describe = [](void* ctx, const kvs_slice* name, bool is_foreign, kvs_slice_sink sink,
                      void* sctx) noexcept {
    const std::string site = of(ctx).site_of(plugin::to_bytes(*name), is_foreign);
    const kvs_slice text = plugin::to_slice(site);
    if (!site.empty()) sink(sctx, &text);
  };
  keyspaces_.struct_size = sizeof keyspaces_;
  keyspaces_.ctx = this;
  keyspaces_.own = plugin::to_slice(keyspace_);
  keyspaces_.group_of = [](void* ctx, const kvs_slice* name) noexcept {
    return of(ctx).replicas_->group_of(plugin::to_bytes(*name));
  };
  keyspaces_.describe = [](void* ctx, const kvs_slice* name, kvs_slice_sink sink, void* sctx,
                           kvs_error* err) noexcept {
    const Result<std::string> json = of(ctx).describe(plugin::to_bytes(*name));
    if (!json) return plugin::fill_error(err, json.status());
    const kvs_slice text = plugin::to_slice(*json);
    return sink(sctx, &text);
  };
}

}  // namespace kvstore::node::runtime
