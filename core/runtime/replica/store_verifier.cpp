#include "runtime/replica/store_verifier.hpp"

#include <algorithm>
#include <chrono>
#include <thread>

#include "base/log.hpp"
#include "runtime/stores/stored_log.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kLogScanBytes = 1 << 20;
constexpr std::chrono::milliseconds kScanPause{50};
// The leader waits only a minute for the last part.  The next pass continues an unfinished scrub.
constexpr uint32_t kScrubStepsMax = 128;

}  // namespace

Status LogScan::step(const plugin::LogStore& log) {
  if (scrub_steps_ < kScrubStepsMax) {
    ++scrub_steps_;
    if (Status s = log.scrub(); s.code() != Code::kEnd) return s;
    scrub_steps_ = kScrubStepsMax;
  }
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
    const Status scrubbed = scrub_state();
    if (is_fatal_state_error(scrubbed.code())) return fatal_(scrubbed);  // end_pass() meets others
    const Result<kv::StateHash> hash = kv::hash_state(*state, is_cancelled, part);
    state.reset();
    const Status status = hash && !hash->next_part ? end_pass() : hash.status();
    if (status.ok()) return hashed_(*hash);
    if (is_fatal_state_error(status.code())) return fatal_(status);
    if (!is_cancelled()) KVS_LOG(kWarn, "state", "cannot verify the data: {}", status.to_string());
  });
}

Status StoreVerifier::scrub_state() {
  Status status = is_state_scrubbed_ ? Status(Code::kEnd) : state_->scrub();
  is_state_scrubbed_ = status.code() == Code::kEnd;
  return status;
}

Status StoreVerifier::end_pass() {
  if (Status s = repeat_until_end(kScrubStepsMax, [this] { return scrub_state(); }); !s.ok())
    return s;
  is_state_scrubbed_ = false;
  LogScan scan;
  return repeat_until_end(UINT32_MAX, [&] { return scan.step(*log_); });
}

Status StoreVerifier::repeat_until_end(uint32_t steps_max, FunctionRef<Status()> step) const {
  for (; !is_cancelled_; std::this_thread::sleep_for(kScanPause)) {
    if (steps_max-- == 0) return Status();
    if (const Status s = step(); !s.ok()) return s.code() == Code::kEnd ? Status() : s;
  }
  return Status(Code::kCancelled);
}

}  // namespace kvstore::node::runtime
