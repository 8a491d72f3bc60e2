// The checking proxy for kvstore.state/1.
#include <memory>
#include <mutex>
#include <string>
#include <type_traits>

#include "plugin/checked_state_parts.hpp"
#include "plugin/open.hpp"
#include "plugin/slice.hpp"
#include "plugin/state_features.hpp"

namespace kvstore::plugin {
namespace checked_state {

kvs_status check_result(const Contract& contract, const char* call, kvs_status status,
                        kvs_error* err) {
  status = contract.check_status(call, status, err);
  if (status == KVS_E_INVALID) {
    return contract.plugin_bug(err, call, "refused a valid request as INVALID");
  }
  return status;
}

kvs_status ignore_slice(void*, const kvs_slice*) noexcept {
  return KVS_OK;
}

namespace {

// ---- writers

void assert_valid_batch(const kvs_state_api* table, const kvs_log_id& now, const kvs_kv_batch& b) {
  KVS_ASSERT(b.struct_size >= sizeof b && (b.flags & ~uint32_t{KVS_KV_SYNC}) == 0);
  KVS_ASSERT(b.applied != nullptr && b.applied->struct_size >= sizeof *b.applied);
  KVS_ASSERT(valid_meta(&b.applied->meta));
  KVS_ASSERT(b.applied->at.index >= now.index && b.applied->at.term >= now.term);
  KVS_ASSERT(b.op_count == 0 || b.ops != nullptr);
  for (uint64_t i = 0; i < b.op_count; ++i) {
    const kvs_kv_op& op = b.ops[i];
    KVS_ASSERT(op.kind >= KVS_KV_PUT && op.kind <= KVS_KV_APPEND_STORED &&
               op.table < KVS_STATE_TABLES);
    KVS_ASSERT(op.kind != KVS_KV_APPEND_STORED ||
               (has_heads(table) && i > 0 && b.ops[i - 1].kind == KVS_KV_PUT && op.value.len == 0));
    KVS_ASSERT(valid_key(&op.key));
    KVS_ASSERT(op.kind == KVS_KV_DELETE_RANGE ? valid_key(&op.value) : valid_value(&op.value));
  }
}

// Runs one write and tracks the applied marks. `at` is the mark after success.
template <typename Fn>
kvs_status run_writer(CheckedState& state, const char* call, const kvs_log_id& at, kvs_error* err,
                      Fn fn) {
  bool was_known;
  {
    std::lock_guard lock(state.mutex);
    was_known = state.known;
    state.pending = at;
  }
  kvs_status status = fn();
  status = check_result(state.contract, call, status, err);
  if (status == KVS_OK && !was_known) {
    status = state.contract.plugin_bug(
        err, call, "succeeded after an environment error: the failure must latch");
  }
  std::lock_guard lock(state.mutex);
  if (status == KVS_OK) state.applied = at;
  if (poisons(status)) {
    state.known = false;
  } else {
    state.pending = state.applied;
  }
  return status;
}

kvs_status write(kvs_state* handle, const kvs_kv_batch* b, kvs_error* err) noexcept {
  CheckedState& state = *self(handle);
  KVS_ASSERT(b != nullptr && b->applied != nullptr);
  assert_valid_batch(state.table, state.applied_now(), *b);
  return run_writer(state, "write", b->applied->at, err,
                    [&] { return state.table->write(state.inner, b, err); });
}

kvs_status sync(kvs_state* handle, kvs_log_id* durable, kvs_error* err) noexcept {
  CheckedState& state = *self(handle);
  Exclusive::Scope exclusive(state.syncer);
  KVS_ASSERT(durable != nullptr);
  const kvs_log_id before = state.applied_now();
  kvs_status status = state.table->sync(state.inner, durable, err);
  status = check_result(state.contract, "sync", status, err);
  if (status != KVS_OK) return status;
  if (durable->index < before.index) {
    return state.contract.plugin_bug(err, "sync",
                                     "left " + id_text(before) +
                                         " unsynced, which was written before the call; "
                                         "durable is " +
                                         id_text(*durable));
  }
  if (const kvs_log_id newest = state.newest_possible(); durable->index > newest.index) {
    return state.contract.plugin_bug(
        err, "sync", "reports " + id_text(*durable) + " durable, newest is " + id_text(newest));
  }
  return status;
}

// Checks the results that the plugin's get_many or get_heads passes to the host's sink.
template <typename Sink>
struct FoundCheck {
  Sink sink;
  void* ctx;
  uint32_t next = 0;
  uint32_t count;
  kvs_status stopped = KVS_OK;
  std::string violation;

  template <typename... Args>
  kvs_status pass(bool is_valid, uint32_t i, Args... args) {
    if (stopped != KVS_OK) {
      violation = "called the sink again after it had stopped the call";
    } else if (i != next || i >= count) {
      violation =
          "answered key " + std::to_string(i) + " where " + std::to_string(next) + " was expected";
    } else if (!is_valid) {
      violation = "found a key without a value";
    }
    if (!violation.empty()) return KVS_E_INTERNAL;
    ++next;
    return stopped = sink(ctx, i, args...);
  }
};

kvs_status check_found(void* ctx, uint32_t i, uint32_t found, const kvs_slice* value) noexcept {
  auto& check = *static_cast<FoundCheck<kvs_found_sink>*>(ctx);
  return check.pass(found == 0 || valid_slice(value), i, found, value);
}

kvs_status check_head(void* ctx, uint32_t i, const kvs_head* head) noexcept {
  auto& check = *static_cast<FoundCheck<kvs_head_sink>*>(ctx);
  return check.pass(head == nullptr || valid_head(*head), i, head);
}

template <auto kFunction, auto kCheck, typename Sink>
kvs_status get_keys(kvs_state* handle, uint32_t table, const kvs_slice* keys, uint32_t n, Sink sink,
                    void* ctx, kvs_error* err) noexcept {
  const char* call = std::is_same_v<Sink, kvs_head_sink> ? "get_heads" : "get_many";
  CheckedState& state = *self(handle);
  KVS_ASSERT(table < KVS_STATE_TABLES && (n == 0 || keys != nullptr) && sink != nullptr);
  for (uint32_t i = 0; i < n; ++i) KVS_ASSERT(valid_key(&keys[i]));
  FoundCheck<Sink> check{sink, ctx, 0, n, KVS_OK, ""};
  kvs_status status = (state.table->*kFunction)(state.inner, table, keys, n, kCheck, &check, err);
  if (check.violation.empty() && check.stopped != KVS_OK) {
    if (status == check.stopped) return status;
    check.violation = "did not return the status with which the sink stopped";
  }
  if (check.violation.empty()) status = check_result(state.contract, call, status, err);
  if (check.violation.empty() && status == KVS_OK && check.next != n) {
    check.violation =
        "answered " + std::to_string(check.next) + " of " + std::to_string(n) + " keys";
  }
  return check.violation.empty() ? status : state.contract.plugin_bug(err, call, check.violation);
}

// ---- restore

kvs_status restore_begin(kvs_state* handle, kvs_restore** out, kvs_error* err) noexcept {
  CheckedState& state = *self(handle);
  KVS_ASSERT(out != nullptr);
  auto restore = std::make_unique<CheckedRestore>();
  restore->state = &state;
  restore->inner = nullptr;
  kvs_status status = state.table->restore_begin(state.inner, &restore->inner, err);
  status = check_result(state.contract, "restore_begin", status, err);
  status = state.contract.check_handle("restore_begin", status, restore->inner, err);
  if (status != KVS_OK) return status;
  *out = reinterpret_cast<kvs_restore*>(restore.release());
  return KVS_OK;
}

kvs_status restore_put(kvs_restore* handle, uint32_t table, const kvs_pair* pairs, uint32_t n,
                       kvs_error* err) noexcept {
  CheckedRestore& restore = *self(handle);
  Exclusive::Scope exclusive(restore.user);
  KVS_ASSERT(table < KVS_STATE_TABLES && (n == 0 || pairs != nullptr));
  for (uint32_t i = 0; i < n; ++i) {
    KVS_ASSERT(valid_key(&pairs[i].key) && valid_value(&pairs[i].value));
  }
  const CheckedState& state = *restore.state;
  return check_result(state.contract, "restore_put",
                      state.table->restore_put(restore.inner, table, pairs, n, err), err);
}

kvs_status restore_commit(kvs_restore* handle, const kvs_applied* applied,
                          kvs_error* err) noexcept {
  std::unique_ptr<CheckedRestore> restore(self(handle));
  CheckedState& state = *restore->state;
  KVS_ASSERT(applied != nullptr && applied->struct_size >= sizeof *applied);
  KVS_ASSERT(valid_meta(&applied->meta) && !restore->user.busy());
  return run_writer(state, "restore_commit", applied->at, err,
                    [&] { return state.table->restore_commit(restore->inner, applied, err); });
}

void restore_abort(kvs_restore* handle) noexcept {
  std::unique_ptr<CheckedRestore> restore(self(handle));
  KVS_ASSERT(!restore->user.busy());
  restore->state->table->restore_abort(restore->inner);
}

// ---- instance

void close(kvs_state* handle) noexcept {
  KVS_ASSERT(!self(handle)->syncer.busy());
  CheckedState::close(handle);
}

kvs_status stats(kvs_state* handle, kvs_slice_sink sink, void* ctx) noexcept {
  CheckedState& state = *self(handle);
  KVS_ASSERT(sink != nullptr);
  return check_result(state.contract, "stats", state.table->stats(state.inner, sink, ctx), nullptr);
}

void upgrade(kvs_state* handle) noexcept {
  upgrade_format(self(handle)->table, self(handle)->inner);
}

constexpr kvs_state_api make_table(bool with_heads) {
  kvs_state_api t{};
  t.struct_size = sizeof t;
  t.close = close;
  t.get_extension = CheckedState::get_extension;
  t.write = write;
  t.sync = sync;
  t.get_many = get_keys<&kvs_state_api::get_many, check_found>;
  t.view_open = view_open;
  t.view_close = view_close;
  t.view_applied = view_applied;
  t.view_get = view_get;
  t.iter_open = iter_open;
  t.iter_next = iter_next;
  t.iter_seek = iter_seek;
  t.iter_close = iter_close;
  t.restore_begin = restore_begin;
  t.restore_put = restore_put;
  t.restore_commit = restore_commit;
  t.restore_abort = restore_abort;
  t.stats = stats;
  t.upgrade = upgrade;
  if (!with_heads) return t;
  t.get_heads = get_keys<&kvs_state_api::get_heads, check_head>;
  t.iter_next_heads = iter_next_heads;
  return t;
}

constexpr kvs_state_api kStateTable = make_table(false), kStateTableWithHeads = make_table(true);

// Reads the recovered mark, from which every later check starts.
kvs_status check_opened(CheckedState& state, kvs_error* err) {
  kvs_view* view = nullptr;
  kvs_status status = state.table->view_open(state.inner, &view, err);
  if (status == KVS_OK) {
    status = state.table->view_applied(view, &state.applied, ignore_slice, nullptr, err);
    state.table->view_close(view);
  }
  state.pending = state.applied;
  if (status != KVS_OK) state.table->close(state.inner);
  return status;
}

}  // namespace
}  // namespace checked_state

kvs_status open_checked(const kvs_state_api** table, const kvs_host* host,
                        const kvs_storage_options& options, const Contract& contract,
                        kvs_state** out, kvs_error* err) {
  using namespace checked_state;
  auto state = std::make_unique<CheckedState>(*table, contract);
  kvs_status status = state->open(host, options, err);
  if (status == KVS_OK) status = check_opened(*state, err);
  if (status != KVS_OK) return status;
  *table = has_heads(*table) ? &kStateTableWithHeads : &kStateTable;
  *out = reinterpret_cast<kvs_state*>(state.release());
  return KVS_OK;
}

}  // namespace kvstore::plugin
