// Hashes views of the state in the background.
#pragma once

#include <atomic>
#include <functional>
#include <memory>

#include "kv/read/state_hash.hpp"
#include "runtime/fatal.hpp"
#include "runtime/worker.hpp"

namespace kvstore::node::runtime {

class StateHasher {
 public:
  using Report = std::function<void(const kv::StateHash&)>;

  ~StateHasher() { stop(); }

  // Both callbacks run on the hasher's thread.
  void start(Report report, FatalFn fatal);
  void stop();

  // Queues a view for hashing. If one is already queued, the new view is dropped and its hash is
  // never reported.
  void add(std::unique_ptr<kv::View> view);

 private:
  Worker<std::shared_ptr<kv::View>> worker_;
  std::atomic<bool> stopping_{false};
};

}  // namespace kvstore::node::runtime
