#include "runtime/replica/store_verifier.hpp"

#include <algorithm>
#include <chrono>
#include <thread>

#include "base/log.hpp"
#include "kv/repair/intact_copy.hpp"
#include "runtime/stores/stored_log.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kLogScanBytes = 1 << 20;
constexpr std::chrono::milliseconds kScanPause{50};
// The leader waits only a minute for the last part.  The next pass continues an unfinished scrub.
constexpr uint32_t kScrubStepsMax = 128;

}  // namespace

Status LogScan::step(const plugin::LogStore& log) {
  const Status status = try_step(log);
  return kv::is_damage(status) ? try_step(log) : status;
}

Status LogScan::try_step(const plugin::LogStore& log) {
  if (scrub_steps_ < kScrubStepsMax) {
    const Status scrubbed = log.scrub();
    if (scrubbed.ok()) ++scrub_steps_;
    if (scrubbed.code() != Code::kEnd) return scrubbed;
    scrub_steps_ = kScrubStepsMax;
  }
  const Result<kvs_log_state> state = log.state();
  if (!state) return state.status();
  next_ = std::max(next_, state->base.index + 1);
  last_ = std::min(last_, state->last.index);
  if (next_ > last_) return Status(Code::kEnd);
  const Status read = log.read(next_, last_ - next_ + 1, kLogScanBytes, [this](const kvs_entry& e) {
    Status intact = entry_from_abi(e).status();
    if (intact.ok()) ++next_;
    return intact;
  });
  return read.code() == Code::kCompacted ? Status() : read;
}

// ---- A verification

// A part that still waits is dropped: the leader can only be waiting for the newest.
void StoreVerifier::verify(std::shared_ptr<kv::View> view, const kv::Checkpoint& part,
                           uint64_t index) {
  queue_.replace([this, part, index, state = std::move(view)]() mutable {
    const Result<kv::StateHash> hash = verify_part(std::move(state), part);
    post_([hash, index](Node& node) {
      if (hash) return node.on_part_hash(*hash);
      node.on_hash_failed(index);
      if (kv::is_damage(hash.status())) return node.on_failed_read(hash.status());
      KVS_LOG(kWarn, "state", "cannot verify the data: {}", hash.status().to_string());
    });
    check_if_due();  // this task may have taken the place of a check
  });
}

Result<kv::StateHash> StoreVerifier::verify_part(std::shared_ptr<kv::View> view,
                                                 const kv::Checkpoint& part) {
  if (Status s = scrub_state(); kv::is_damage(s)) return s;  // end_pass() meets other errors
  Result<kv::StateHash> hash = kv::hash_state(
      *view, [this] { return is_cancelled_.load(); }, part);
  view.reset();
  const Status ended = hash && !hash->next_part ? end_pass() : Status();
  return ended.ok() ? hash : ended;
}

Status StoreVerifier::scrub_state() {
  if (is_state_scrubbed_) return Status(Code::kEnd);
  Status status = state_->scrub();
  is_state_scrubbed_ = status.code() == Code::kEnd;
  is_scrub_begun_ = !is_state_scrubbed_;
  return status;
}

Status StoreVerifier::end_pass() {
  if (Status s = repeat_until_end(kScrubStepsMax, [this] { return scrub_state(); }); !s.ok())
    return s;
  is_state_scrubbed_ = false;
  return check_log();
}

Status StoreVerifier::check_log() {
  LogScan scan;
  return repeat_until_end(UINT32_MAX, [&] { return scan.step(*log_); });
}

// ---- A check

void StoreVerifier::check() {
  is_check_due_ = true;
  queue_.push([this] { check_if_due(); });
}

void StoreVerifier::check_if_due() {
  if (!is_check_due_.exchange(false)) return;
  const Status state = check_state(), log = check_log();
  Findings found;
  if (kv::is_damage(state)) found = {.state = state.message(), .obstacle = find_obstacle()};
  if (kv::is_damage(log)) found.log = log.message();
  // A lack of resources says nothing about the files, so the check must not pass.
  if (!is_cancelled_ && !state.ok() && !kv::is_damage(state)) {
    std::this_thread::sleep_for(10 * kScanPause);
    return check();
  }
  post_([found](Node& node) { node.on_findings(found); });
}

// It does not pause, because the replica may be about to need the damaged part.
Status StoreVerifier::check_state() {
  for (int cycles = is_scrub_begun_ ? 2 : 1; cycles > 0;) {
    Status scrubbed = is_cancelled_ ? may_continue() : state_->scrub();
    if (kv::is_damage(scrubbed)) scrubbed = state_->scrub();
    is_scrub_begun_ = scrubbed.code() != Code::kEnd;
    if (is_scrub_begun_ && !scrubbed.ok()) return scrubbed;
    if (!is_scrub_begun_) --cycles;
  }
  const Result<std::unique_ptr<kv::View>> view = state_->open_view();
  if (!view) return view.status();
  for (uint32_t table = 0; table < kv::kTableCount; ++table) {
    kv::ScanOptions all;
    all.table = table;
    const auto go_on = [this](Bytes, Bytes) { return !is_cancelled_; };
    if (Status s = kv::scan_up_to_damage(**view, &all, go_on); !s.ok()) return s;
  }
  return may_continue();
}

// Also logs the first key that cannot be read.  Health is public, so the result names none.
std::string StoreVerifier::find_obstacle() {
  bool lacks_more_than_history = false;
  if (const Result<std::unique_ptr<kv::View>> view = state_->open_view()) {
    (void)kv::copy_intact(
        **view, [this](uint32_t, Bytes, Bytes) { return may_continue(); },
        [&](const kv::Loss& loss) {
          KVS_LOG(kError, "repair", "this node cannot read {}", loss.describe());
          lacks_more_than_history = loss.kind != kv::Loss::Kind::kHistory;
          return Status(Code::kEnd);
        });
  }
  if (!lacks_more_than_history || !mender_->is_alone()) return mender_->check_room().message();
  return "no other member has a copy, so it serves the rest: see 'Damage that is not repaired' in "
         "docs/reference/recovery.md";
}

Status StoreVerifier::repeat_until_end(uint32_t steps_max, FunctionRef<Status()> step) const {
  for (; !is_cancelled_; std::this_thread::sleep_for(kScanPause)) {
    if (steps_max-- == 0) return Status();
    if (const Status s = step(); !s.ok()) return s.code() == Code::kEnd ? Status() : s;
  }
  return Status(Code::kCancelled);
}

}  // namespace kvstore::node::runtime
