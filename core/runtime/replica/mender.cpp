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
#include "kv/commands/command_codec.hpp"
#include "runtime/disk/disk_monitor.hpp"
#include "runtime/stores/stored_log.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr std::chrono::milliseconds kFetchPause{20};
constexpr int kFetchAttemptsMax = 500;  // while a member or the log lacks the checkpoint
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
    if (!std::exchange(is_blocked_, true)) {
      blocking_term_ = entry.term;
      parts_.post(
          [status, index = entry.index](Node& node) { node.on_apply_blocked(index, status); });
    }
    skip(entry, results);
  }
  return Status();
}

// No other replica must reach the same state, so the entry may have another effect.
Status Mender::apply_alone(const kv::LogEntry& entry, const Status& why, IsAwaited is_awaited,
                           std::vector<kv::CommandResult>* results) {
  std::span one(&entry, 1);
  if (mend_alone(&entry).ok()) (void)try_apply(&one, results);
  if (!failure_.ok() || one.empty()) return failure_;
  if (!is_awaited(entry.index)) return why;
  results->emplace_back().set_status(corrupt("the write needs a key that is damaged"));
  return apply_as_void(entry);
}

Status Mender::apply_as_void(const kv::LogEntry& entry) {
  const kv::LogEntry nothing{entry.term, entry.index, kv::LogEntry::Kind::kNoop, {}};
  const Status status = parts_.machine->apply({&nothing, 1}, &scratch_);
  parts_.post(&Node::on_state_diverged);
  // After a crash, the entry must not take effect after all.
  return status.ok() ? parts_.sync() : status;
}

// Applies the skipped entries from the log.  The state may be blocked again afterwards.
Status Mender::replay(const kv::LogEntry& last) {
  // Until the log has the checkpoint, it may still have entries that were not committed.
  for (int attempt = 1;; ++attempt, std::this_thread::sleep_for(kFetchPause)) {
    const Result<uint64_t> term = parts_.log->term(last.index);
    if (term && *term == last.term) break;
    if (is_stopping_) return copy_is_stopped();
    if (attempt == kFetchAttemptsMax) return {Code::kIo, "the log lacks a committed entry"};
  }
  is_blocked_ = false;
  const std::string configuration = std::exchange(skipped_configuration_, {});
  parts_.post(&Node::on_apply_resumed);
  while (!is_blocked_ && parts_.machine->applied_index() < last.index) {
    std::vector<raft::Entry> stored;
    const uint64_t first = parts_.machine->applied_index() + 1;
    Status status = read_entries(*parts_.log, first, last.index + 1 - first, &stored);
    std::vector<kv::LogEntry> entries;
    for (const raft::Entry& entry : stored) entries.push_back(to_kv(entry));
    std::vector<kv::CommandResult> unwanted;
    if (status.ok())
      status = apply(
          entries, [](uint64_t) { return false; }, &unwanted);
    if (!status.ok()) return status;
  }
  if (is_blocked_) skipped_configuration_ = configuration;
  return Status();
}

void Mender::skip(const kv::LogEntry& entry, std::vector<kv::CommandResult>* results) {
  if (entry.kind == kv::LogEntry::Kind::kConfiguration) skipped_configuration_ = entry.data;
  results->emplace_back().set_status(
      {Code::kIndeterminate, "this node is being repaired; the write may still take effect"});
}

void Mender::on_state_replaced() {
  is_blocked_ = false;
  skipped_configuration_.clear();
  obstacle_.reset();
}

// ---- Mending

Result<bool> Mender::on_checkpoint(const kv::LogEntry& entry, const kv::Checkpoint& checkpoint) {
  if (const uint64_t index = checkpoint.void_index; index != 0) {
    if (!is_blocked_ || index != parts_.machine->applied_index() + 1) return true;
    KVS_LOG(kError, "repair", "entry {} has no effect, because no member can apply it", index);
    Status status = apply_as_void({blocking_term_, index, kv::LogEntry::Kind::kNoop, {}});
    if (status.ok()) status = replay(entry);
    return status.ok() ? Result<bool>(true) : status;
  }
  std::unique_lock lock(mutex_);
  if (!expected_ || expected_->token != checkpoint.mend_token) return false;
  const std::vector<RunFetcher> peers = std::move(expected_->sources);
  expected_.reset();
  lock.unlock();
  const Status outcome = mend(entry, peers);
  if (!failure_.ok()) return failure_;
  parts_.post([outcome](Node& node) { node.on_mended(outcome); });
  if (!outcome.ok() || !is_blocked_) return true;
  const Status replayed = replay(entry);
  return replayed.ok() ? Result<bool>(true) : replayed;
}

// A blocked member prefers the newest state.  Members that the same entry blocks merge their own.
Status Mender::mend(const kv::LogEntry& checkpoint, const std::vector<RunFetcher>& peers) {
  if (!is_blocked_)
    return peers.empty() && is_alone_ ? mend_alone(nullptr) : mend_at(nullptr, peers);
  const Status status = mend_at(&checkpoint, peers);
  if (status.ok()) on_state_replaced();
  return status.ok() || !failure_.ok() ? status : mend_at(nullptr, peers);
}

// Drops damaged history, and the lost keys if the `next` entry overwrites them all.
Status Mender::mend_alone(const kv::LogEntry* next) {
  const auto decoded = next != nullptr ? kv::decode_command(next->data) : Status(Code::kEnd);
  const auto check = [&](const kv::Loss& loss, kv::View& view) {
    if (loss.kind == kv::Loss::Kind::kHistory ||
        (decoded && kv::overwrites(decoded->command, loss, view)))
      return Status();
    obstacle_ = loss;
    return corrupt("no other member has a copy of the damaged part");
  };
  if (next != nullptr && obstacle_) {  // this saves a futile copy
    const Result<std::unique_ptr<kv::View>> view = parts_.state->open_view();
    if (Status s = view ? check(*obstacle_, **view) : view.status(); !s.ok()) return s;
  }
  std::vector<std::string> losses;
  const Status status = replace_state(nullptr, [&](kv::View& view, const kv::PairSink& sink) {
    return kv::copy_intact(view, sink, [&](const kv::Loss& loss) {
      losses.push_back(loss.describe());
      return check(loss, view);
    });
  });
  if (!status.ok()) return status;
  obstacle_.reset();
  for (const std::string& what : losses)
    KVS_LOG(kError, "repair", "dropped {}, because of damage", what);
  if (!losses.empty()) parts_.post(&Node::on_state_diverged);
  return Status();
}

// Builds the state at the checkpoint from the peers alone, or else completes the own one.
Status Mender::mend_at(const kv::LogEntry* checkpoint, const std::vector<RunFetcher>& peers) {
  const uint64_t index =
      checkpoint != nullptr ? checkpoint->index : parts_.machine->applied_index();
  return replace_state(checkpoint, [&](kv::View& view, const kv::PairSink& sink) {
    std::vector<kv::RunSource> sources;
    if (checkpoint == nullptr) sources.emplace_back(std::bind_front(kv::read_run, std::ref(view)));
    for (const RunFetcher& peer : peers) {
      sources.emplace_back(
          [this, &peer, index, gone = Status()](uint32_t table, Bytes lower) mutable {
            Result<kv::PairRun> run =
                gone.ok() ? fetch(peer, {index, table, std::string(lower)}) : gone;
            if (!kv::is_damage(run.status())) gone = run.status();  // do not wait for it again
            return run;
          });
    }
    return kv::copy_merged(sources, sink);
  });
}

// After an error, the state and the machine are as before, unless `failure_` is set.
Status Mender::replace_state(const kv::LogEntry* checkpoint, Copy copy) {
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
    uint64_t unchecked_bytes = 0;
    Status status = copy(**view, [&](uint32_t table, Bytes key, Bytes value) {
      if (is_stopping_) return copy_is_stopped();
      unchecked_bytes += key.size() + value.size();
      if (unchecked_bytes >= kRoomCheckBytes) {
        unchecked_bytes = 0;
        if (parts_.space->room_bytes(parts_.state_folder) == 0)
          return Status(Code::kNoSpace, "the copy does not fit above the disk reserve");
      }
      return sink(table, key, value);
    });
    view->reset();
    is_committing = status.ok();
    if (is_committing) parts_.machine->begin_replace();
    return status;
  };
  const Status replaced = parts_.state->replace_all(pairs, *mark);
  if (is_committing) failure_ = parts_.machine->reload();
  return replaced.ok() ? failure_ : replaced;
}

Result<kv::PairRun> Mender::fetch(const RunFetcher& peer, const RunRequest& request) const {
  for (int attempt = 1;; ++attempt) {
    const auto promise = std::make_shared<std::promise<Result<kv::PairRun>>>();
    std::future<Result<kv::PairRun>> response = promise->get_future();
    peer(request, [promise](auto run) { promise->set_value(std::move(run)); });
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
