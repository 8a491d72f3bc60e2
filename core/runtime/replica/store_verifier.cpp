#include "runtime/replica/store_verifier.hpp"

#include <algorithm>
#include <chrono>
#include <thread>

#include "base/log.hpp"
#include "runtime/replica/stored_log.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kLogScanBytes = 1 << 20;
constexpr std::chrono::milliseconds kLogScanPause{50};

}  // namespace

Status LogScan::step(const plugin::LogStore& log) {
  const Result<kvs_log_state> state = log.state();
  if (!state) return state.status();
  next_ = std::max(next_, state->base.index + 1);
  last_ = std::min(last_, state->last.index);
  if (next_ > last_) return Status(Code::kEnd);
  const Status read = log.read(next_, last_ - next_ + 1, kLogScanBytes, [this](const kvs_entry& e) {
    ++next_;
    return entry_from_abi(e).status();
  });
  return read.code() == Code::kCompacted ? Status() : read;
}

// A part that still waits is dropped: the leader can only be waiting for the newest.
void StoreVerifier::verify(std::shared_ptr<kv::View> view, const kv::Checkpoint& part) {
  queue_.replace([this, part, state = std::move(view)]() mutable {
    const auto is_cancelled = [this] { return is_cancelled_.load(); };
    const Result<kv::StateHash> hash = kv::hash_state(*state, is_cancelled, part);
    state.reset();
    const Status status = hash && !hash->next_part ? verify_log() : hash.status();
    if (status.ok()) return hashed_(*hash);
    if (is_fatal_state_error(status.code())) return fatal_(status);
    if (!is_cancelled()) KVS_LOG(kWarn, "state", "cannot verify the data: {}", status.to_string());
  });
}

Status StoreVerifier::verify_log() const {
  for (LogScan scan; !is_cancelled_; std::this_thread::sleep_for(kLogScanPause)) {
    if (const Status s = scan.step(*log_); !s.ok()) return s.code() == Code::kEnd ? Status() : s;
  }
  return Status(Code::kCancelled);
}

}  // namespace kvstore::node::runtime
