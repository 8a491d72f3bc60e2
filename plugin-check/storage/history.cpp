#include "history.hpp"

#include <algorithm>

namespace kvstore::check {
namespace {

std::string summary(const LogModel& log) {
  return "hard state {term " + show(log.hard.term) + ", voted_for " + show(log.hard.voted_for) +
         ", commit " + show(log.hard.commit) + "}, base " + show(log.base) + ", last " +
         show(log.last());
}

std::string allowed_calls(Progress progress) {
  if (progress.synced >= progress.started)
    return "the result of " + show(progress.synced) + " calls";
  return "the result of the first " + show(progress.synced) + " to " + show(progress.started) +
         " calls";
}

// `log` was never compacted.  The base of `found` may be anywhere in oldest_base..newest_base.
std::string log_difference(const LogModel& log, const LogModel& found, uint64_t oldest_base,
                           uint64_t newest_base) {
  const uint64_t base = std::min({found.base.index, newest_base, log.last().index});
  if (base <= log.base.index || !(log.last() == found.last()))
    return difference(log, found, oldest_base);
  LogModel compacted = log;
  compacted.apply({.kind = LogStep::kCompact, .id = {log.term(base), base}});
  return difference(compacted, found, oldest_base);
}

}  // namespace

std::string LogHistory::mismatch(Progress progress, const LogModel& found) const {
  const size_t started = std::min(progress.started, calls.size());
  uint64_t oldest_base = 0;
  uint64_t newest_base = 0;
  for (size_t n = 0; n < started; ++n) {
    if (calls[n].kind == LogStep::kCompact) newest_base = std::max(newest_base, calls[n].id.index);
  }
  LogModel log = initial;
  std::string least;    // the log with only the synced calls
  std::string closest;  // the difference from a log with the same last entry
  const auto matches = [&](const LogModel& candidate) {
    const std::string wrong = log_difference(candidate, found, oldest_base, newest_base);
    if (candidate.last() == found.last()) closest = "\n  difference: " + wrong;
    return wrong.empty();
  };
  for (size_t n = 0;; ++n) {
    if (n == progress.synced) least = summary(log);
    if (n >= progress.synced && matches(log)) return {};
    if (n == started) break;
    const LogStep& call = calls[n];
    if (n >= progress.synced && call.kind == LogStep::kWrite) {
      for (size_t parts = 1; parts < LogModel::part_count(call); ++parts) {
        LogModel partial = log;
        partial.apply_parts(call, parts);
        if (matches(partial)) return {};
      }
    }
    if (call.kind == LogStep::kReset) oldest_base = call.id.index;
    if (call.kind != LogStep::kCompact) log.apply(call);
  }
  return "expected " + allowed_calls(progress) + "\n  synced: " + least +
         "\n  written: " + summary(log) + "\n  found: " + summary(found) + closest;
}

std::string LogHistory::text(const LogStep& call) {
  return describe(call);
}

void LogHistory::run(LogDriver& log, const LogStep& call) {
  std::string message;
  const kvs_status status = log.step(call, &message);
  expect_ok(text(call), status, message);
}

LogStep LogHistory::sync_call() {
  return {.sync = true};
}

LogStep LogHistory::next_write(LogModel* model, bool sync) {
  LogStep call;
  call.sync = sync;
  const kvs_log_id last = model->last();
  call.entries = {make_entry(std::max<uint64_t>(last.term, 1), last.index + 1, 600, 999)};
  model->apply(call);
  return call;
}

std::string StateHistory::mismatch(Progress progress, const StateModel& found) const {
  const size_t started = std::min(progress.started, calls.size());
  StateModel state = initial;
  std::string least;
  std::string closest;
  for (size_t n = 0;; ++n) {
    if (n == progress.synced) least = show(state.applied);
    if (n >= progress.synced && state.applied == found.applied) {
      closest = difference(state, found);
      if (closest.empty()) return {};
    }
    if (n == started) break;
    if (calls[n].kind == StateCall::kWrite) state.apply(calls[n].batch);
    if (calls[n].kind == StateCall::kRestore) state = calls[n].restored;
  }
  return "expected " + allowed_calls(progress) + "\n  synced: mark " + least +
         "\n  written: mark " + show(state.applied) + "\n  found: mark " + show(found.applied) +
         (closest.empty() ? "" : ", but not the data of that mark: " + closest);
}

std::string StateHistory::text(const StateCall& call) {
  if (call.kind == StateCall::kSync) return "sync()";
  if (call.kind == StateCall::kRestore) {
    return "restore_begin() to restore_commit(mark " + show(call.restored.applied) + ")";
  }
  return "write(" + show(call.batch.ops.size()) + " operations, mark " + show(call.batch.at) +
         (call.batch.sync ? ", KVS_KV_SYNC)" : ")");
}

void StateHistory::run(StateDriver& state, const StateCall& call) {
  if (call.kind == StateCall::kSync) {
    state.sync();
  } else if (call.kind == StateCall::kRestore) {
    RestoreDriver restore(state);
    restore.put(call.restored);
    restore.finish(call.restored.applied, call.restored.meta);
  } else {
    state.apply(call.batch);
  }
}

StateCall StateHistory::next_write(StateModel* model, bool sync) {
  const kvs_log_id at{std::max<uint64_t>(model->applied.term, 1), model->applied.index + 1};
  const Batch batch{
      {put("after the crash " + show(at.index), std::string(600, 'v'))}, at, "", sync};
  model->apply(batch);
  return {StateCall::kWrite, batch};
}

}  // namespace kvstore::check
