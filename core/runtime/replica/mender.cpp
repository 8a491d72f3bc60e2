#include "runtime/replica/mender.hpp"

#include <algorithm>
#include <chrono>
#include <future>
#include <iterator>
#include <memory>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "base/log.hpp"
#include "kv/repair/intact_copy.hpp"
#include "runtime/disk/disk_monitor.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr std::chrono::milliseconds kFetchPause{20};
constexpr int kFetchAttemptsMax = 500;  // while a member has not applied the checkpoint
constexpr uint64_t kRoomCheckBytes = 1 << 20;

Status copy_is_stopped() {
  return {Code::kCancelled, "the node is stopping"};
}

}  // namespace

void Mender::expect(uint64_t token, std::vector<RunFetcher> sources) {
  const std::lock_guard lock(mutex_);
  expected_ = {token, std::move(sources)};
}

bool Mender::cancel() {
  const std::lock_guard lock(mutex_);
  return std::exchange(expected_, std::nullopt).has_value();
}

Status Mender::check_room() const {
  const uint64_t needed = used_bytes_of(parts_.state_folder);
  const uint64_t room = parts_.space->room_bytes(parts_.state_folder);
  if (room >= needed) return Status();
  return {Code::kNoSpace,
          fmt::format("its repair needs about {} MiB above the disk reserve, but there are {} MiB",
                      (needed >> 20) + 1, room >> 20)};
}

// ---- Applying

// Removes from `entries` what the state has afterwards.  After damage, the machine is usable again.
Status Mender::try_apply(std::span<const kv::LogEntry>* entries,
                         std::vector<kv::CommandResult>* results) {
  const Status status = parts_.machine->apply(*entries, &scratch_);
  if (kv::is_damage(status)) parts_.machine->begin_replace();
  if (!status.ok() && !(kv::is_damage(status) && parts_.machine->reload().ok()))
    return failure_ = status;
  const size_t applied = parts_.machine->applied_index() + 1 - entries->front().index;
  KVS_ASSERT(applied <= scratch_.size());
  std::copy_n(std::make_move_iterator(scratch_.begin()), applied, std::back_inserter(*results));
  *entries = entries->subspan(applied);
  return status;
}

Status Mender::apply(std::span<const kv::LogEntry> entries, IsAwaited is_awaited,
                     std::vector<kv::CommandResult>* results) {
  if (!is_blocked_) {
    const Status status = try_apply(&entries, results);
    if (status.ok() || !failure_.ok()) return failure_;
    parts_.post([status](Node& node) { node.on_failed_read(status); });
  }
  // Single entries confirm the damage, and tell which one needs the damaged part.
  for (const kv::LogEntry& entry : entries) {
    std::span one(&entry, 1);
    const Status status = is_blocked_ ? Status() : try_apply(&one, results);
    if (!failure_.ok()) return failure_;
    if (one.empty()) continue;
    if (!is_blocked_ && is_alone_) {
      if (Status s = apply_alone(entry, status, is_awaited, results); !s.ok()) return s;
      continue;
    }
    if (!std::exchange(is_blocked_, true))
      parts_.post([status](Node& node) { node.on_apply_blocked(status); });
    skip(entry, results);
  }
  return Status();
}

// No other replica must reach the same state, so the entry may have another effect.
Status Mender::apply_alone(const kv::LogEntry& entry, const Status& why, IsAwaited is_awaited,
                           std::vector<kv::CommandResult>* results) {
  std::span one(&entry, 1);
  if (mend(nullptr, {}).ok()) (void)try_apply(&one, results);
  if (!failure_.ok() || one.empty()) return failure_;
  if (!is_awaited(entry.index)) return why;
  const kv::LogEntry nothing{entry.term, entry.index, kv::LogEntry::Kind::kNoop, {}};
  Status status = parts_.machine->apply({&nothing, 1}, &scratch_);
  // After a crash, the entry must not take effect after all.
  if (status.ok()) status = parts_.sync();
  parts_.post(&Node::on_state_diverged);
  results->emplace_back().set_status(corrupt("the write needs a damaged key: " + why.message()));
  return status;
}

void Mender::skip(const kv::LogEntry& entry, std::vector<kv::CommandResult>* results) {
  if (entry.kind == kv::LogEntry::Kind::kConfiguration) skipped_configuration_ = entry.data;
  results->emplace_back().set_status(
      {Code::kIndeterminate, "this node is being repaired; the write may still take effect"});
}

void Mender::on_state_replaced() {
  is_blocked_ = false;
  skipped_configuration_.clear();
}

// ---- Mending

Result<bool> Mender::on_checkpoint(const kv::LogEntry& entry, uint64_t token) {
  std::unique_lock lock(mutex_);
  if (!expected_ || expected_->token != token) return false;
  const std::vector<RunFetcher> peers = std::move(expected_->sources);
  expected_.reset();
  lock.unlock();
  const Status outcome = mend(&entry, peers);
  if (!failure_.ok()) return failure_;
  parts_.post([outcome](Node& node) { node.on_mended(outcome); });
  return true;
}

// After an error, the state and the machine are as before, unless `failure_` is set.
Status Mender::mend(const kv::LogEntry* checkpoint, const std::vector<RunFetcher>& peers) {
  if (Status s = check_room(); !s.ok()) return s;
  Result<std::unique_ptr<kv::View>> view = parts_.state->open_view();
  Result<kv::AppliedMark> mark = view ? (*view)->applied() : view.status();
  if (!mark) return mark.status();
  if (checkpoint != nullptr) {
    *mark = {checkpoint->term, checkpoint->index,
             skipped_configuration_.empty() ? mark->meta : skipped_configuration_};
  }
  bool is_committing = false;
  const auto pairs = [&](const kv::PairSink& sink) {
    Status status = copy(**view, peers, sink);
    view->reset();
    is_committing = status.ok();
    if (is_committing) parts_.machine->begin_replace();
    return status;
  };
  const Status replaced = parts_.state->replace_all(pairs, *mark);
  if (is_committing) failure_ = parts_.machine->reload();
  if (!replaced.ok() || !failure_.ok()) return replaced.ok() ? failure_ : replaced;
  on_state_replaced();
  return Status();
}

Status Mender::copy(kv::View& view, const std::vector<RunFetcher>& peers,
                    const kv::PairSink& sink) {
  uint64_t unchecked_bytes = 0;
  const kv::PairSink put = [&](uint32_t table, Bytes key, Bytes value) {
    if (is_stopping_) return copy_is_stopped();
    unchecked_bytes += key.size() + value.size();
    if (unchecked_bytes >= kRoomCheckBytes) {
      unchecked_bytes = 0;
      if (parts_.space->room_bytes(parts_.state_folder) == 0)
        return Status(Code::kNoSpace, "the copy does not fit above the disk reserve");
    }
    return sink(table, key, value);
  };
  if (peers.empty() && is_alone_ && !is_blocked_) {
    const Result<uint64_t> lost = kv::copy_without_damaged_history(view, put);
    if (!lost || *lost == 0) return lost.status();
    KVS_LOG(kError, "repair", "dropping the history up to revision {}, which is damaged", *lost);
    parts_.post(&Node::on_state_diverged);
    return Status();
  }
  std::vector<kv::RunSource> sources;
  if (!is_blocked_) sources.emplace_back(std::bind_front(kv::read_run, std::ref(view)));
  for (const RunFetcher& peer : peers) {
    sources.emplace_back([this, &peer, gone = Status()](uint32_t table, Bytes lower) mutable {
      Result<kv::PairRun> run = gone.ok() ? fetch(peer, table, lower) : gone;
      if (!kv::is_damage(run.status())) gone = run.status();  // do not wait for it again
      return run;
    });
  }
  return kv::copy_merged(sources, put);
}

Result<kv::PairRun> Mender::fetch(const RunFetcher& peer, uint32_t table, Bytes lower) const {
  for (int attempt = 1;; ++attempt) {
    const auto promise = std::make_shared<std::promise<Result<kv::PairRun>>>();
    std::future<Result<kv::PairRun>> response = promise->get_future();
    peer(table, std::string(lower), [promise](auto run) { promise->set_value(std::move(run)); });
    while (response.wait_for(kFetchPause) != std::future_status::ready) {
      if (is_stopping_) return copy_is_stopped();
    }
    Result<kv::PairRun> run = response.get();
    if (run.status().code() != Code::kBusy || attempt == kFetchAttemptsMax) return run;
    if (is_stopping_) return copy_is_stopped();
    std::this_thread::sleep_for(kFetchPause);
  }
}

}  // namespace kvstore::node::runtime
