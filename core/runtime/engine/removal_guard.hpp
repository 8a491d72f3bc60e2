// A front end's engine table that refuses calls once the node was removed from its cluster.
//
// The Node refuses its own requests too, but stale reads, watches and snapshots never reach it.
// Concurrency: [any-thread].
#pragma once

#include <atomic>
#include <string>

#include <kvstore/abi/membership.h>

#include "runtime/engine/engine.hpp"

namespace kvstore::node::runtime {

class RemovalGuard : public Engine::Frontend {
 public:
  // `removed` must outlive the guard.
  RemovalGuard(std::string name, const std::atomic<bool>* removed);

  const kvs_engine* guarded_table() const { return &guarded_; }

 private:
  static const RemovalGuard& of(void* ctx) {
    return static_cast<RemovalGuard&>(*static_cast<Engine::Frontend*>(ctx));
  }
  // Calls the engine's function, unless the node was removed.
  template <auto kFunction, typename... Args>
  static kvs_status guard(void* ctx, Args... args) noexcept;

  const std::atomic<bool>* const removed_;
  kvs_engine guarded_;
  kvs_membership membership_{};
};

}  // namespace kvstore::node::runtime
