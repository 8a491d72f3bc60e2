// Does the reading for a pass of node::Verification.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>

#include "kv/read/state_hash.hpp"
#include "plugin/log_store.hpp"
#include "runtime/fatal.hpp"
#include "runtime/thread_pool.hpp"

namespace kvstore::node::runtime {

// Checks the entries that a log has at the first step.  The log may change meanwhile.
class LogScan {
 public:
  // Reads approximately 1 MiB.  END after the last entry.
  Status step(const plugin::LogStore& log);

 private:
  uint64_t next_ = 0;
  uint64_t last_ = UINT64_MAX;
};

// Runs on the pool.  The destructor cancels the work in progress, and waits for it.
class StoreVerifier {
 public:
  using Hashed = std::function<void(const kv::StateHash&)>;

  StoreVerifier(const plugin::LogStore* log, ThreadPool* pool, Hashed hashed, FatalFn fatal)
      : log_(log), hashed_(std::move(hashed)), fatal_(std::move(fatal)), queue_(pool) {}
  ~StoreVerifier() { is_cancelled_ = true; }

  // Hashes a part of the state.  Before it reports the last part, it also checks the log.
  void verify(std::shared_ptr<kv::View> view, const kv::Checkpoint& part);

 private:
  Status verify_log() const;

  const plugin::LogStore* const log_;
  const Hashed hashed_;
  const FatalFn fatal_;
  std::atomic<bool> is_cancelled_{false};
  TaskQueue queue_;
};

}  // namespace kvstore::node::runtime
