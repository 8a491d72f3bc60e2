// The views from which damaged members take the pairs that they cannot read.
#pragma once

#include <atomic>
#include <cstdint>
#include <list>
#include <memory>
#include <string>

#include "node/ports.hpp"
#include "runtime/fatal.hpp"
#include "runtime/thread_pool.hpp"

namespace kvstore::node::runtime {

// All work runs on the pool, so it goes on while this member's own apply thread is mending.
// [any-thread]
class KeptViews {
 public:
  // The pointers must outlive this object.
  KeptViews(ThreadPool* pool, Clock* clock, FailedReadFn on_failed_read)
      : clock_(clock), on_failed_read_(std::move(on_failed_read)), queue_(pool) {}

  void add(uint64_t token, uint64_t index, std::shared_ptr<kv::View> view);
  // These two are as in RepairPort.
  void keep(uint64_t token);
  void read_run(uint64_t token, const RunRequest& request, RunCompletion done);
  // Closes the views that were not used for a while.  Call it often.
  void expire();

 private:
  struct Kept {
    uint64_t token, index;
    std::shared_ptr<kv::View> view;
    uint64_t used_ms;
  };
  // Returns null if there is none.
  Kept* use(uint64_t token);

  Clock* const clock_;
  const FailedReadFn on_failed_read_;
  std::atomic<bool> has_views_{false};
  std::list<Kept> views_;  // only for the tasks; the oldest first
  TaskQueue queue_;
};

}  // namespace kvstore::node::runtime
