// The checking proxy for kvstore.log/1.
#include <algorithm>
#include <memory>
#include <mutex>
#include <string>

#include "plugin/checked_instance.hpp"
#include "plugin/open.hpp"

namespace kvstore::plugin {
namespace checked_log {
namespace {

// The expected state of the log, maintained by the writers. `changes` is odd while a writer is
// inside the plugin. A reader uses it to detect an overlapping write, the only case in which it may
// see an older or newer state.
struct Mirror {
  kvs_hard_state hard{};
  kvs_log_id base{};
  kvs_log_id last{};
  uint64_t changes = 0;
  bool known = true;  // false after an environment error: the tail is then undefined until reopen
};

struct CheckedLog : CheckedInstance<CheckedLog, kvs_log_api, kvs_log> {
  CheckedLog(const kvs_log_api* t, const Contract& c) : CheckedInstance(t, c) {}

  std::mutex mutex;  // guards mirror; a leaf lock, never held across a plugin call
  Mirror mirror;

  Mirror expected() {
    std::lock_guard lock(mutex);
    return mirror;
  }
};

bool same(const kvs_log_id& a, const kvs_log_id& b) {
  return a.term == b.term && a.index == b.index;
}

// ---- writers

// Brackets a writer's call into the plugin and checks its result.
class WriterCall {
 public:
  WriterCall(CheckedLog& log, const char* call) : log_(log), call_(call) {
    std::lock_guard lock(log_.mutex);
    ++log_.mirror.changes;
  }
  ~WriterCall() {
    std::lock_guard lock(log_.mutex);
    ++log_.mirror.changes;
  }

  // On success, `update` applies the write to the mirror.
  template <typename Update>
  kvs_status finish(kvs_status status, kvs_error* err, Update update) {
    status = log_.contract.check_status(call_, status, err);
    if (status == KVS_OK && !log_.expected().known) {
      return log_.contract.plugin_bug(
          err, call_, "succeeded after an environment error: the failure must latch");
    }
    if (status == KVS_E_INVALID) {
      return log_.contract.plugin_bug(err, call_, "refused a valid request as INVALID");
    }
    std::lock_guard lock(log_.mutex);
    if (status == KVS_OK) update(log_.mirror);
    if (poisons(status)) log_.mirror.known = false;
    return status;
  }

 private:
  CheckedLog& log_;
  const char* const call_;
};

// Asserts the preconditions of log.write, which the host must meet.
void assert_valid_write(const Mirror& now, const kvs_log_write& w) {
  if (!now.known) return;
  constexpr uint32_t kKnown = KVS_LOG_SYNC | KVS_LOG_SET_HARD_STATE | KVS_LOG_TRUNCATE;
  KVS_ASSERT(w.struct_size >= sizeof w && (w.flags & ~kKnown) == 0);
  KVS_ASSERT(w.entry_count == 0 || w.entries != nullptr);
  if ((w.flags & KVS_LOG_SET_HARD_STATE) != 0) {
    KVS_ASSERT(w.hard.term >= now.hard.term);
    // A vote is given once per term.
    KVS_ASSERT(w.hard.term > now.hard.term || now.hard.voted_for == 0 ||
               w.hard.voted_for == now.hard.voted_for);
  }
  uint64_t next = now.last.index + 1;
  uint64_t term = now.last.term;
  if ((w.flags & KVS_LOG_TRUNCATE) != 0) {
    KVS_ASSERT(w.truncate_from > now.base.index && w.truncate_from <= next);
    if (w.truncate_from < next) term = now.base.term;  // lower bound for the new last entry
    next = w.truncate_from;
  }
  for (uint64_t i = 0; i < w.entry_count; ++i) {
    const kvs_entry& e = w.entries[i];
    KVS_ASSERT(e.id.index == next + i && e.id.term >= term && e.id.term > 0);
    KVS_ASSERT(valid_slice(&e.data) && e.data.len <= KVS_LOG_ENTRY_BYTES_MAX);
    term = e.id.term;
  }
}

kvs_status write(kvs_log* handle, const kvs_log_write* w, kvs_error* err) noexcept {
  CheckedLog& log = CheckedLog::of(handle);
  WriterCall call(log, "write");
  KVS_ASSERT(w != nullptr);
  assert_valid_write(log.expected(), *w);
  kvs_status status = log.table->write(log.inner, w, err);
  kvs_log_id truncated{};
  if (status == KVS_OK && (w->flags & KVS_LOG_TRUNCATE) != 0 && w->entry_count == 0) {
    // The mirror does not know the term of an older entry: ask for it.
    truncated.index = w->truncate_from - 1;
    status = log.table->term(log.inner, truncated.index, &truncated.term, err);
    if (status != KVS_OK) {
      return log.contract.plugin_bug(err, "write",
                                     "the new last entry after a truncation has no term");
    }
  }
  return call.finish(status, err, [&](Mirror& m) {
    if ((w->flags & KVS_LOG_SET_HARD_STATE) != 0) m.hard = w->hard;
    if (truncated.index != 0 || ((w->flags & KVS_LOG_TRUNCATE) != 0 && w->entry_count == 0)) {
      m.last = truncated;
    }
    if (w->entry_count > 0) m.last = w->entries[w->entry_count - 1].id;
  });
}

kvs_status compact(kvs_log* handle, const kvs_log_id* upto, kvs_error* err) noexcept {
  CheckedLog& log = CheckedLog::of(handle);
  WriterCall call(log, "compact");
  KVS_ASSERT(upto != nullptr);
  const Mirror now = log.expected();
  KVS_ASSERT(!now.known || upto->index <= now.last.index);
  kvs_status status = log.table->compact(log.inner, upto, err);
  return call.finish(status, err, [&](Mirror& m) {
    if (upto->index > m.base.index) m.base = *upto;
  });
}

kvs_status reset(kvs_log* handle, const kvs_log_id* base, kvs_error* err) noexcept {
  CheckedLog& log = CheckedLog::of(handle);
  WriterCall call(log, "reset");
  KVS_ASSERT(base != nullptr);
  kvs_status status = log.table->reset(log.inner, base, err);
  return call.finish(status, err, [&](Mirror& m) { m.base = m.last = *base; });
}

// ---- readers

// True when no writer was inside the plugin at any time since `before` was taken.
bool no_write_since(CheckedLog& log, const Mirror& before) {
  return before.known && before.changes % 2 == 0 && log.expected().changes == before.changes;
}

kvs_status state(kvs_log* handle, kvs_log_state* out, kvs_error* err) noexcept {
  CheckedLog& log = CheckedLog::of(handle);
  KVS_ASSERT(out != nullptr && out->struct_size == sizeof *out);
  const Mirror before = log.expected();
  kvs_status status = log.table->state(log.inner, out, err);
  status = log.contract.check_status("state", status, err);
  if (status != KVS_OK) return status;
  if (std::string violation = log_state_violation(*out); !violation.empty()) {
    return log.contract.plugin_bug(err, "state", violation);
  }
  if (!no_write_since(log, before)) return status;
  if (!same(out->base, before.base) || !same(out->last, before.last)) {
    return log.contract.plugin_bug(err, "state",
                                   "reports " + id_text(out->base) + ".." + id_text(out->last) +
                                       ", expected " + id_text(before.base) + ".." +
                                       id_text(before.last));
  }
  if (out->hard.term != before.hard.term || out->hard.voted_for != before.hard.voted_for) {
    return log.contract.plugin_bug(err, "state",
                                   "reports a hard state that differs from the one written");
  }
  return status;
}

// Checks the entries that the plugin's read passes to the host's sink.
struct ReadCheck {
  kvs_entry_sink sink;
  void* ctx;
  uint64_t first;
  uint64_t max_count;
  uint64_t max_bytes;
  uint64_t count = 0;
  uint64_t bytes = 0;
  uint64_t term = 0;
  kvs_status stopped = KVS_OK;
  std::string violation;
};

std::string entry_violation(const ReadCheck& check, const kvs_entry* e) {
  if (check.stopped != KVS_OK) return "called the sink again after it had stopped the read";
  if (e == nullptr || !valid_slice(&e->data)) return "delivered an entry without data";
  if (e->id.index != check.first + check.count) {
    return "delivered index " + std::to_string(e->id.index) + " where " +
           std::to_string(check.first + check.count) + " was expected";
  }
  if (e->id.term < check.term || e->id.term == 0) return "delivered a decreasing or zero term";
  if (check.count == check.max_count) return "delivered more than max_count entries";
  if (check.count > 0 && check.bytes + e->data.len > check.max_bytes) {
    return "delivered more than max_bytes";
  }
  return "";
}

kvs_status check_entry(void* ctx, const kvs_entry* e) noexcept {
  ReadCheck& check = *static_cast<ReadCheck*>(ctx);
  if (check.violation.empty()) check.violation = entry_violation(check, e);
  if (!check.violation.empty()) return KVS_E_INTERNAL;
  ++check.count;
  check.bytes += e->data.len;
  check.term = e->id.term;
  check.stopped = check.sink(check.ctx, e);
  return check.stopped;
}

std::string read_violation(const ReadCheck& check, kvs_status status, const Mirror* exact) {
  if (!check.violation.empty()) return check.violation;
  if (check.stopped != KVS_OK) {
    return status == check.stopped ? "" : "did not return the status with which the sink stopped";
  }
  if (status == KVS_OK && check.count == 0) return "succeeded without delivering an entry";
  bool nothing = status == KVS_E_END || status == KVS_E_COMPACTED;
  if (nothing && check.count != 0) return "delivered entries and reported that there are none";
  if (exact == nullptr) return "";
  if (status == KVS_E_COMPACTED && check.first > exact->base.index) {
    return "reports COMPACTED above the base";
  }
  if (status == KVS_E_END && check.first <= exact->last.index)
    return "reports END before the last entry";
  if (status == KVS_OK && check.first <= exact->base.index) return "delivered compacted entries";
  if (status == KVS_OK && check.first + check.count - 1 > exact->last.index) {
    return "delivered entries beyond the last one written";
  }
  return "";
}

kvs_status read(kvs_log* handle, uint64_t first, uint64_t max_count, uint64_t max_bytes,
                kvs_entry_sink sink, void* ctx, kvs_error* err) noexcept {
  CheckedLog& log = CheckedLog::of(handle);
  KVS_ASSERT(sink != nullptr && max_count > 0);
  const Mirror before = log.expected();
  ReadCheck check{sink, ctx, first, max_count, max_bytes, 0, 0, 0, KVS_OK, ""};
  kvs_status status =
      log.table->read(log.inner, first, max_count, max_bytes, check_entry, &check, err);
  if (check.stopped == KVS_OK) status = log.contract.check_status("read", status, err);
  std::string violation =
      read_violation(check, status, no_write_since(log, before) ? &before : nullptr);
  return violation.empty() ? status : log.contract.plugin_bug(err, "read", violation);
}

std::string term_violation(const Mirror& exact, uint64_t index, kvs_status status, uint64_t term) {
  bool inside = index >= exact.base.index && index <= exact.last.index;
  if (status == KVS_OK && !inside) return "returned a term for an entry that is not in the log";
  if (status == KVS_E_COMPACTED && index >= exact.base.index)
    return "reports COMPACTED at or above the base";
  if (status == KVS_E_END && index <= exact.last.index) return "reports END before the last entry";
  if (status != KVS_OK) return "";
  if (index == exact.base.index && term != exact.base.term) return "wrong term at the base";
  if (index == exact.last.index && term != exact.last.term) return "wrong term at the last entry";
  return "";
}

kvs_status term(kvs_log* handle, uint64_t index, uint64_t* out, kvs_error* err) noexcept {
  CheckedLog& log = CheckedLog::of(handle);
  KVS_ASSERT(out != nullptr);
  const Mirror before = log.expected();
  kvs_status status = log.table->term(log.inner, index, out, err);
  status = log.contract.check_status("term", status, err);
  if (!no_write_since(log, before)) return status;
  std::string violation = term_violation(before, index, status, *out);
  return violation.empty() ? status : log.contract.plugin_bug(err, "term", violation);
}

// ---- instance

constexpr kvs_log_api kLogTable = {sizeof(kvs_log_api),
                                   {},
                                   /*open=*/nullptr,
                                   CheckedLog::close,
                                   CheckedLog::get_extension,
                                   write,
                                   compact,
                                   reset,
                                   state,
                                   read,
                                   term,
                                   CheckedLog::stats};

kvs_status check_opened(CheckedLog& log, kvs_error* err) {
  kvs_log_state found{};
  found.struct_size = sizeof found;
  kvs_status status = log.table->state(log.inner, &found, err);
  if (status == KVS_OK) {
    if (std::string violation = log_state_violation(found); !violation.empty()) {
      status = log.contract.plugin_bug(err, "state", violation);
    }
  }
  if (status != KVS_OK) {
    log.table->close(log.inner);
    return status;
  }
  log.mirror = {found.hard, found.base, found.last, 0, true};
  return KVS_OK;
}

}  // namespace
}  // namespace checked_log

kvs_status open_checked(const kvs_log_api** table, const kvs_host* host,
                        const kvs_storage_options& options, const Contract& contract, kvs_log** out,
                        kvs_error* err) {
  using namespace checked_log;
  auto log = std::make_unique<CheckedLog>(*table, contract);
  kvs_status status = log->open(host, options, err);
  if (status == KVS_OK) status = check_opened(*log, err);
  if (status != KVS_OK) return status;
  *table = &kLogTable;
  *out = reinterpret_cast<kvs_log*>(log.release());
  return KVS_OK;
}

}  // namespace kvstore::plugin
