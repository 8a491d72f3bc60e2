// Reads a replica's files: in parts for node::Verification, and at once for node::DamageControl.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>

#include "base/function_ref.hpp"
#include "kv/read/state_hash.hpp"
#include "plugin/log_store.hpp"
#include "plugin/state_store.hpp"
#include "runtime/replica/mender.hpp"
#include "runtime/thread_pool.hpp"

namespace kvstore::node::runtime {

// Scrubs a log, and then checks the entries that it has.  The log may change meanwhile.
class LogScan {
 public:
  // Reads 1 or 2 MiB.  END after the last entry.  Damage is confirmed by reading again.
  Status step(const plugin::LogStore& log);

 private:
  Status try_step(const plugin::LogStore& log);

  uint32_t scrub_steps_ = 0;
  uint64_t next_ = 0;
  uint64_t last_ = UINT64_MAX;
};

// Runs on the pool.  The destructor cancels the work in progress, and waits for it.
class StoreVerifier {
 public:
  using Post = std::function<void(std::function<void(Node&)>)>;  // to the raft thread

  StoreVerifier(const plugin::LogStore* log, plugin::StateStore* state, const Mender* mender,
                ThreadPool* pool, Post post)
      : log_(log), state_(state), mender_(mender), post_(std::move(post)), queue_(pool) {}
  ~StoreVerifier() { is_cancelled_ = true; }

  // Scrubs a part of the state, and hashes one.  Before it reports the last part, it also scrubs
  // the rest and checks the log.  `view` is that of the Checkpoint at `index`.
  void verify(std::shared_ptr<kv::View> view, const kv::Checkpoint& part, uint64_t index);
  // See RepairPort.
  void check();

 private:
  Result<kv::StateHash> verify_part(std::shared_ptr<kv::View> view, const kv::Checkpoint& part);
  void check_if_due();
  Status check_state();
  std::string find_obstacle();
  Status scrub_state();
  Status check_log();
  Status end_pass();
  Status repeat_until_end(uint32_t steps_max, FunctionRef<Status()> step) const;
  Status may_continue() const { return is_cancelled_ ? Status(Code::kCancelled) : Status(); }

  const plugin::LogStore* const log_;
  plugin::StateStore* const state_;
  const Mender* const mender_;
  const Post post_;
  bool is_state_scrubbed_ = false;  // in this pass
  bool is_scrub_begun_ = false;     // the plugin is inside a cycle
  std::atomic<bool> is_check_due_{false};
  std::atomic<bool> is_cancelled_{false};
  TaskQueue queue_;
};

}  // namespace kvstore::node::runtime
