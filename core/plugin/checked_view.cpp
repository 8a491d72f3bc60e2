// The views and iterators of the state proxy.
#include <memory>
#include <string>

#include "plugin/checked_state_parts.hpp"
#include "plugin/slice.hpp"

namespace kvstore::plugin::checked_state {

// ---- views

void view_close(kvs_view* handle) noexcept {
  std::unique_ptr<CheckedView> view(self(handle));
  KVS_ASSERT(!view->user.busy());
  view->state->table->view_close(view->inner);
}

namespace {

// A view includes every write that returned before it was opened and none that began after.
kvs_status check_view(CheckedView& view, const kvs_log_id& before, kvs_error* err) {
  CheckedState& state = *view.state;
  kvs_status status = state.table->view_applied(view.inner, &view.at, ignore_slice, nullptr, err);
  if (status != KVS_OK) return status;
  const kvs_log_id newest = state.newest_possible();
  if (view.at.index < before.index || view.at.index > newest.index) {
    return state.contract.plugin_bug(
        err, "view_open",
        "shows " + id_text(view.at) + ", expected " + id_text(before) + ".." + id_text(newest));
  }
  return KVS_OK;
}

}  // namespace

kvs_status view_open(kvs_state* handle, kvs_view** out, kvs_error* err) noexcept {
  CheckedState& state = *self(handle);
  KVS_ASSERT(out != nullptr);
  const kvs_log_id before = state.applied_now();
  auto view = std::make_unique<CheckedView>();
  view->state = &state;
  view->inner = nullptr;
  kvs_status status = state.table->view_open(state.inner, &view->inner, err);
  status = check_result(state.contract, "view_open", status, err);
  status = state.contract.check_handle("view_open", status, view->inner, err);
  if (status != KVS_OK) return status;
  status = check_view(*view, before, err);
  if (status != KVS_OK) {
    state.table->view_close(view->inner);
    return status;
  }
  *out = reinterpret_cast<kvs_view*>(view.release());
  return KVS_OK;
}

kvs_status view_applied(kvs_view* handle, kvs_log_id* at, kvs_slice_sink meta, void* ctx,
                        kvs_error* err) noexcept {
  CheckedView& view = *self(handle);
  Exclusive::Scope exclusive(view.user);
  KVS_ASSERT(at != nullptr && meta != nullptr);
  const Contract& contract = view.state->contract;
  kvs_status status = view.state->table->view_applied(view.inner, at, meta, ctx, err);
  status = check_result(contract, "view_applied", status, err);
  if (status == KVS_OK && at->index != view.at.index) {
    return contract.plugin_bug(err, "view_applied", "the mark of an open view changed");
  }
  return status;
}

namespace {

struct ValueCheck {
  kvs_slice_sink sink;
  void* ctx;
  uint32_t calls = 0;
  kvs_status stopped = KVS_OK;
  bool valid = true;
};

kvs_status check_value(void* ctx, const kvs_slice* value) noexcept {
  ValueCheck& check = *static_cast<ValueCheck*>(ctx);
  check.valid = valid_slice(value);
  if (++check.calls > 1 || !check.valid) return KVS_E_INTERNAL;
  check.stopped = check.sink(check.ctx, value);
  return check.stopped;
}

}  // namespace

kvs_status view_get(kvs_view* handle, uint32_t table, const kvs_slice* key, kvs_slice_sink sink,
                    void* ctx, kvs_error* err) noexcept {
  CheckedView& view = *self(handle);
  Exclusive::Scope exclusive(view.user);
  KVS_ASSERT(table < KVS_STATE_TABLES && valid_key(key) && sink != nullptr);
  const Contract& contract = view.state->contract;
  ValueCheck check{sink, ctx};
  kvs_status status = view.state->table->view_get(view.inner, table, key, check_value, &check, err);
  if (!check.valid || check.calls > 1) {
    return contract.plugin_bug(err, "view_get",
                               "delivered a value in more than one piece or as NULL");
  }
  if (check.stopped != KVS_OK) {
    if (status == check.stopped) return status;
    return contract.plugin_bug(err, "view_get", "did not return the status of the sink");
  }
  status = check_result(contract, "view_get", status, err);
  if ((status == KVS_OK) != (check.calls == 1)) {
    return contract.plugin_bug(err, "view_get",
                               "its status does not match whether it called the sink");
  }
  return status;
}

// ---- iterators

kvs_status iter_open(kvs_view* handle, const kvs_iter_options* opt, kvs_iter** out,
                     kvs_error* err) noexcept {
  CheckedView& view = *self(handle);
  Exclusive::Scope exclusive(view.user);
  constexpr uint32_t kKnown = KVS_ITER_REVERSE | KVS_ITER_KEYS_ONLY;
  KVS_ASSERT(opt != nullptr && opt->struct_size >= sizeof *opt && (opt->flags & ~kKnown) == 0);
  KVS_ASSERT(opt->table < KVS_STATE_TABLES && valid_key(&opt->lower) && valid_key(&opt->upper));
  KVS_ASSERT(out != nullptr);
  const Contract& contract = view.state->contract;
  auto iter = std::make_unique<CheckedIter>();
  iter->view = &view;
  iter->inner = nullptr;
  iter->flags = opt->flags;
  iter->lower = to_bytes(opt->lower);
  iter->upper = to_bytes(opt->upper);
  kvs_status status = view.state->table->iter_open(view.inner, opt, &iter->inner, err);
  status = check_result(contract, "iter_open", status, err);
  status = contract.check_handle("iter_open", status, iter->inner, err);
  if (status != KVS_OK) return status;
  *out = reinterpret_cast<kvs_iter*>(iter.release());
  return KVS_OK;
}

namespace {

std::string pair_violation(CheckedIter& iter, const kvs_pair& pair) {
  if (!valid_slice(&pair.key) || !valid_slice(&pair.value)) return "delivered a NULL key or value";
  const Bytes key = to_bytes(pair.key);
  const bool reverse = (iter.flags & KVS_ITER_REVERSE) != 0;
  if (iter.has_previous && (reverse ? key >= iter.previous : key <= iter.previous)) {
    return "delivered keys out of order";
  }
  if (iter.has_sought && (reverse ? key > iter.sought : key < iter.sought)) {
    return "delivered a key before the seek target";
  }
  if (key < Bytes(iter.lower) || (!iter.upper.empty() && key >= Bytes(iter.upper))) {
    return "delivered a key outside the bounds";
  }
  if ((iter.flags & KVS_ITER_KEYS_ONLY) != 0 && pair.value.len != 0) {
    return "delivered a value although only keys were requested";
  }
  iter.previous.assign(key);
  iter.has_previous = true;
  return "";
}

kvs_pair pair_of(const kvs_pair& pair) {
  return pair;
}
// An invalid head becomes an invalid value.
kvs_pair pair_of(const kvs_head& head) {
  return {head.key, valid_head(head) ? head.bytes : kvs_slice{nullptr, 1}};
}

template <typename Item>
std::string next_violation(CheckedIter& iter, kvs_status status, const Item* out, uint32_t cap,
                           uint64_t bytes_max, uint32_t n) {
  if (status == KVS_E_END) {
    iter.ended = true;
    return n == 0 ? "" : "reported the end together with pairs";
  }
  if (status != KVS_OK) return "";
  if (iter.ended) return "delivered pairs after the end";
  if (n == 0 || n > cap) return "delivered " + std::to_string(n) + " of " + std::to_string(cap);
  uint64_t bytes = 0;
  for (uint32_t i = 0; i < n; ++i) {
    const kvs_pair pair = pair_of(out[i]);
    if (std::string violation = pair_violation(iter, pair); !violation.empty()) return violation;
    bytes += pair.key.len + pair.value.len;
  }
  return n > 1 && bytes > bytes_max ? "delivered more than bytes_max" : "";
}

template <auto kFunction, typename Item>
kvs_status next(const char* call, kvs_iter* handle, Item* out, uint32_t cap, uint64_t bytes_max,
                uint32_t* n, kvs_error* err) {
  CheckedIter& iter = *self(handle);
  Exclusive::Scope exclusive(iter.view->user);
  KVS_ASSERT(out != nullptr && cap > 0 && n != nullptr);
  const CheckedState& state = *iter.view->state;
  kvs_status status = (state.table->*kFunction)(iter.inner, out, cap, bytes_max, n, err);
  status = check_result(state.contract, call, status, err);
  std::string violation = next_violation(iter, status, out, cap, bytes_max, *n);
  return violation.empty() ? status : state.contract.plugin_bug(err, call, violation);
}

}  // namespace

kvs_status iter_next(kvs_iter* handle, kvs_pair* out, uint32_t cap, uint64_t bytes_max, uint32_t* n,
                     kvs_error* err) noexcept {
  return next<&kvs_state_api::iter_next>("iter_next", handle, out, cap, bytes_max, n, err);
}

kvs_status iter_next_heads(kvs_iter* handle, kvs_head* out, uint32_t cap, uint64_t bytes_max,
                           uint32_t* n, kvs_error* err) noexcept {
  KVS_ASSERT((self(handle)->flags & KVS_ITER_KEYS_ONLY) == 0);
  return next<&kvs_state_api::iter_next_heads>("iter_next_heads", handle, out, cap, bytes_max, n,
                                               err);
}

kvs_status iter_seek(kvs_iter* handle, const kvs_slice* key, kvs_error* err) noexcept {
  CheckedIter& iter = *self(handle);
  Exclusive::Scope exclusive(iter.view->user);
  KVS_ASSERT(valid_key(key));
  const CheckedState& state = *iter.view->state;
  iter.sought = to_bytes(*key);
  iter.has_sought = true;
  iter.has_previous = false;
  iter.ended = false;
  return check_result(state.contract, "iter_seek", state.table->iter_seek(iter.inner, key, err),
                      err);
}

void iter_close(kvs_iter* handle) noexcept {
  std::unique_ptr<CheckedIter> iter(self(handle));
  iter->view->state->table->iter_close(iter->inner);
}

}  // namespace kvstore::plugin::checked_state
