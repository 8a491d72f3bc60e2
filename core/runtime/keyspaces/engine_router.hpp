// A front end's engine table.  It passes each call to the engine of its keyspace.
//
// It also refuses calls once the node was removed from its cluster.  The Node refuses its own
// requests too, but stale reads, watches and snapshots never reach it.
// Concurrency: [any-thread].
#pragma once

#include <atomic>
#include <cstddef>
#include <string>

#include <kvstore/abi/keyspaces.h>
#include <kvstore/abi/membership.h>
#include <kvstore/sdk/feature_level.hpp>
#include <kvstore/sdk/site.hpp>

#include "runtime/engine/engine.hpp"

namespace kvstore::node::runtime {

class ReplicaRegistry;

class EngineRouter {
 public:
  // `api` is the index in ProcessOptions::apis.  The pointers must outlive the router.
  EngineRouter(const ApiUse& use, size_t api, const ReplicaRegistry* replicas,
               const std::atomic<bool>* removed);
  EngineRouter(const EngineRouter&) = delete;
  EngineRouter& operator=(const EngineRouter&) = delete;

  // Sets the engine of `default`.  Call it before the front end starts.
  void attach(Engine* engine) { default_.attach(engine); }
  const kvs_engine* table() const { return &table_; }

 private:
  static EngineRouter& of(void* ctx) { return *static_cast<EngineRouter*>(ctx); }
  Bytes keyspace_of(const kvs_call* call) const;
  Result<std::string> describe(Bytes keyspace);
  std::string site_of(Bytes keyspace, bool is_foreign);
  std::string site_without_replica(Bytes keyspace, bool is_foreign);
  // Calls the function in the keyspace of the call.
  template <auto kFunction, typename... Args>
  static kvs_status route(void* ctx, const kvs_call* call, Args... args) noexcept;
  // The same, unless the node was removed, or lacks the keys of `default`.
  template <auto kFunction, typename... Args>
  static kvs_status guard(void* ctx, const kvs_call* call, Args... args) noexcept;

  const std::string keyspace_;  // of the calls that name none
  const size_t api_;
  const ReplicaRegistry* const replicas_;
  const std::atomic<bool>* const removed_;
  Engine::Frontend default_;
  kvs_engine table_;
  kvs_call_runner runner_{};
  kvs_membership membership_{};
  kvs_keyspaces keyspaces_{};
  sdk::SiteTable site_{};
  sdk::FeatureLevelTable level_{};
};

}  // namespace kvstore::node::runtime
