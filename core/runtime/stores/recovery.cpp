#include "runtime/stores/recovery.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "base/log.hpp"
#include "plugin/slice.hpp"
#include "runtime/stores/restore_file.hpp"
#include "runtime/stores/stored_log.hpp"

namespace kvstore::node::runtime {
namespace {

// The log can lack the last applied entry if a power failure cut off its tail, or if a snapshot
// install was interrupted. Everything in the state is committed, so the log may start there.
Status reset_to_applied(plugin::LogStore* log, kvs_log_state* state, raft::LogId applied) {
  KVS_LOG(kWarn, "recovery",
          "the log ends at index={} before the state at index={}: resetting the log to the state",
          state->last.index, applied.index.value);
  kvs_log_id base{applied.term.value, applied.index.value};
  if (Status s = log->reset(base); !s.ok()) return s;
  state->base = state->last = base;
  if (state->hard.term >= applied.term.value) return Status();
  state->hard = {applied.term.value, 0, applied.index.value};
  return log->write(KVS_LOG_SET_HARD_STATE | KVS_LOG_SYNC, state->hard, 0, {});
}

Result<bool> holds(const plugin::LogStore& log, const kvs_log_state& state, raft::LogId id) {
  if (id.index == raft::Index{0} && state.base.index == 0) return true;
  if (id.index.value < state.base.index || id.index.value > state.last.index) return false;
  Result<uint64_t> term = log.term(id.index.value);
  if (!term) return term.status();  // a read error must not look like a short log
  if (*term == id.term.value) return true;
  // Nor must a damaged term, which only the checksum of its entry reveals.
  const Status intact = read_whole_log(log, [](const raft::Entry&) { return Status(); });
  return intact.ok() ? Result<bool>(false) : intact;
}

// Returns true if the state has made all damaged entries unnecessary, and they are gone now.
bool drop_damaged_entries(plugin::LogStore* log, plugin::StateStore* state) {
  const Result<kv::AppliedMark> mark = applied_mark(state);
  const Result<kvs_log_state> extent = log->state();
  if (!mark || !extent || mark->index <= extent->base.index) return false;
  const Status damage = read_whole_log(*log, [](const raft::Entry&) { return Status(); });
  const Result<uint64_t> term = log->term(std::min(mark->index, extent->last.index));
  if (damage.code() != Code::kCorrupt || !term || *term != mark->term ||
      !find_rules_change(*log, mark->index) || !state->sync())
    return false;
  KVS_LOG(kError, "repair", "{}; dropping the entries up to index {}, which the state has",
          damage.message(), mark->index);
  return log->compact({mark->term, std::min(mark->index, extent->last.index)}).ok();
}

Result<raft::Restored> reconcile(plugin::LogStore* log, plugin::StateStore* state,
                                 uint64_t cache_bytes) {
  Result<kvs_log_state> found = log->state();
  if (!found) return found.status();
  kvs_log_state log_state = *found;
  Result<kv::AppliedMark> mark = applied_mark(state);
  if (!mark) return mark.status();

  raft::Restored out;
  out.applied = {{mark->term}, {mark->index}};
  if (!mark->meta.empty()) {
    Result<raft::Configuration> configuration = raft::Configuration::decode(mark->meta);
    if (!configuration) return configuration.status();
    out.configuration = std::move(*configuration);
  }
  if (mark->index < log_state.base.index) {
    return Status(
        Code::kCorrupt,
        fmt::format("the state ends at index {} but the log begins after {}: the state lost data",
                    mark->index, log_state.base.index));
  }
  // A node learns a term before it applies anything, and the log keeps the term across resets.
  if (mark->index > 0 && log_state.hard.term == 0) {
    return Status(
        Code::kCorrupt,
        fmt::format("the log is empty but the state is at index {}: the log was lost, and with it "
                    "this node's votes",
                    mark->index));
  }
  Result<bool> fits = holds(*log, log_state, out.applied);
  if (!fits) return fits.status();
  if (!*fits) {
    // The state must be durable before the log drops the entries behind it.
    if (Status s = state->sync().status(); !s.ok()) return s;
    if (Status s = reset_to_applied(log, &log_state, out.applied); !s.ok()) return s;
  }
  out.hard_state = {{log_state.hard.term}, {log_state.hard.voted_for}, {log_state.hard.commit}};
  // The commit hint can be ahead of an unsynced log. Raft recovers the rest.
  out.hard_state.commit = std::min(out.hard_state.commit, raft::Index{log_state.last.index});
  out.log = raft::RaftLog({{log_state.base.term}, {log_state.base.index}}, cache_bytes);
  const Status read = read_whole_log(*log, [&out](const raft::Entry& entry) {
    out.log.restore(entry);
    return Status();
  });
  if (!read.ok()) return read;
  return out;
}

}  // namespace

Result<raft::Restored> recover(plugin::LogStore* log, plugin::StateStore* state,
                               uint64_t cache_bytes) {
  Result<raft::Restored> restored = reconcile(log, state, cache_bytes);
  if (restored.status().code() != Code::kCorrupt || !drop_damaged_entries(log, state))
    return restored;
  return reconcile(log, state, cache_bytes);
}

}  // namespace kvstore::node::runtime
