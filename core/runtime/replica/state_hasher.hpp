// Hashes views of the state in the background.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <variant>

#include "kv/read/state_hash.hpp"
#include "runtime/fatal.hpp"
#include "runtime/worker.hpp"

namespace kvstore::node::runtime {

class StateHasher {
 public:
  using Report = std::function<void(const kv::StateHash&)>;

  ~StateHasher() { stop(); }

  // Both callbacks run on the hasher's thread.
  void start(Report report, FatalFn fatal, ThreadPool* pool = nullptr);
  void stop();

  // Queues a view for hashing. It replaces a queued view, whose hash is never reported: only the
  // newest checkpoint can still have a client waiting for it.
  void add(std::unique_ptr<kv::View> view);

 private:
  void hash_queued(const Report& report, const FatalFn& fatal);

  std::mutex mutex_;
  std::unique_ptr<kv::View> queued_;  // guarded by mutex_
  Worker<std::monostate> worker_;     // a task means that a view is queued
  std::atomic<bool> stopping_{false};
};

}  // namespace kvstore::node::runtime
