// Does the reading for a pass of node::Verification.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>

#include "base/function_ref.hpp"
#include "kv/read/state_hash.hpp"
#include "plugin/log_store.hpp"
#include "plugin/state_store.hpp"
#include "runtime/fatal.hpp"
#include "runtime/thread_pool.hpp"

namespace kvstore::node::runtime {

// Scrubs a log, and then checks the entries that it has.  The log may change meanwhile.
class LogScan {
 public:
  // Reads 1 or 2 MiB.  END after the last entry.
  Status step(const plugin::LogStore& log);

 private:
  uint32_t scrub_steps_ = 0;
  uint64_t next_ = 0;
  uint64_t last_ = UINT64_MAX;
};

// Runs on the pool.  The destructor cancels the work in progress, and waits for it.
class StoreVerifier {
 public:
  using Hashed = std::function<void(const kv::StateHash&)>;

  StoreVerifier(const plugin::LogStore* log, const plugin::StateStore* state, ThreadPool* pool,
                Hashed hashed, FatalFn fatal)
      : log_(log),
        state_(state),
        hashed_(std::move(hashed)),
        fatal_(std::move(fatal)),
        queue_(pool) {}
  ~StoreVerifier() { is_cancelled_ = true; }

  // Scrubs a part of the state, and hashes one.  Before it reports the last part, it also scrubs
  // the rest and checks the log.
  void verify(std::shared_ptr<kv::View> view, const kv::Checkpoint& part);

 private:
  Status scrub_state();
  Status end_pass();
  Status repeat_until_end(uint32_t steps_max, FunctionRef<Status()> step) const;

  const plugin::LogStore* const log_;
  const plugin::StateStore* const state_;
  const Hashed hashed_;
  const FatalFn fatal_;
  bool is_state_scrubbed_ = false;  // in this pass
  std::atomic<bool> is_cancelled_{false};
  TaskQueue queue_;
};

}  // namespace kvstore::node::runtime
