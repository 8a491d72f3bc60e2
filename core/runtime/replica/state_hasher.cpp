#include "runtime/replica/state_hasher.hpp"

#include <utility>

#include "base/log.hpp"

namespace kvstore::node::runtime {

void StateHasher::start(Report report, FatalFn fatal, ThreadPool* pool) {
  worker_.start("kvs-hash", pool,
                [this, report = std::move(report), fatal = std::move(fatal)](auto*) {
                  hash_queued(report, fatal);
                });
}

void StateHasher::hash_queued(const Report& report, const FatalFn& fatal) {
  std::unique_lock lock(mutex_);
  std::unique_ptr<kv::View> view = std::move(queued_);
  lock.unlock();
  Result<kv::StateHash> hash = kv::hash_state(*view, [this] { return stopping_.load(); });
  view.reset();
  if (hash) {
    report(*hash);
  } else if (is_fatal_state_error(hash.status().code())) {
    fatal(hash.status());
  } else {
    KVS_LOG(kWarn, "state", "cannot hash a checkpoint: {}", hash.status().to_string());
  }
}

void StateHasher::stop() {
  stopping_ = true;
  worker_.stop();
}

void StateHasher::add(std::unique_ptr<kv::View> view) {
  const std::lock_guard lock(mutex_);
  if (queued_ != nullptr || worker_.push({})) queued_.swap(view);
}

}  // namespace kvstore::node::runtime
