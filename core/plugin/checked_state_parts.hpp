// The objects behind the state proxy's handles and the functions of its table (internal to the
// proxy).
#pragma once

#include <atomic>
#include <mutex>
#include <string>

#include <kvstore/abi/state.h>

#include "plugin/checked_instance.hpp"

namespace kvstore::plugin::checked_state {

// Keys, bounds, values and blobs as the host may pass them.
inline bool valid_key(const kvs_slice* s) {
  return valid_slice(s) && s->len <= KVS_STATE_KEY_BYTES_MAX;
}
inline bool valid_value(const kvs_slice* s) {
  return valid_slice(s) && s->len <= KVS_STATE_VALUE_BYTES_MAX;
}
inline bool valid_meta(const kvs_slice* s) {
  return valid_slice(s) && s->len <= KVS_STATE_META_BYTES_MAX;
}

inline bool valid_head(const kvs_head& head) {
  return valid_slice(&head.bytes) && head.bytes.len <= head.value_bytes;
}

struct CheckedState : CheckedInstance<CheckedState, kvs_state_api, kvs_state> {
  CheckedState(const kvs_state_api* t, const Contract& c) : CheckedInstance(t, c) {}

  Exclusive syncer;
  std::mutex mutex;      // guards the fields below; a leaf lock, never held across a plugin call
  kvs_log_id applied{};  // the mark of the newest write that returned OK
  kvs_log_id pending{};  // the mark of the write in progress, or `applied`
  bool known = true;     // false after an environment error of a writer

  kvs_log_id applied_now() {
    std::lock_guard lock(mutex);
    return applied;
  }
  kvs_log_id newest_possible() {
    std::lock_guard lock(mutex);
    return pending;
  }
};

struct CheckedView {
  CheckedState* state;
  kvs_view* inner;
  kvs_log_id at{};
  Exclusive user;
};

struct CheckedIter {
  CheckedView* view;
  kvs_iter* inner;
  uint32_t flags;
  std::string lower, upper;
  std::string previous;  // the last key delivered
  bool has_previous = false;
  std::string sought;  // the seek target; the next key must not precede it
  bool has_sought = false;
  bool ended = false;
};

struct CheckedRestore {
  CheckedState* state;
  kvs_restore* inner;
  Exclusive user;
};

// Handles are opaque to the host, so the proxy substitutes its own objects.
inline CheckedState* self(kvs_state* s) {
  return &CheckedState::of(s);
}
inline CheckedView* self(kvs_view* v) {
  KVS_ASSERT(v != nullptr);
  return reinterpret_cast<CheckedView*>(v);
}
inline CheckedIter* self(kvs_iter* it) {
  KVS_ASSERT(it != nullptr);
  return reinterpret_cast<CheckedIter*>(it);
}
inline CheckedRestore* self(kvs_restore* r) {
  KVS_ASSERT(r != nullptr);
  return reinterpret_cast<CheckedRestore*>(r);
}

// Like Contract::check_status(), but INVALID is also a bug: the proxy has validated the request.
kvs_status check_result(const Contract& contract, const char* call, kvs_status status,
                        kvs_error* err);

// A kvs_slice_sink that discards its input.
kvs_status ignore_slice(void* ctx, const kvs_slice* s) noexcept;

// Views and iterators (checked_view.cpp).
kvs_status view_open(kvs_state* s, kvs_view** out, kvs_error* err) noexcept;
void view_close(kvs_view* v) noexcept;
kvs_status view_applied(kvs_view* v, kvs_log_id* at, kvs_slice_sink meta, void* ctx,
                        kvs_error* err) noexcept;
kvs_status view_get(kvs_view* v, uint32_t table, const kvs_slice* key, kvs_slice_sink sink,
                    void* ctx, kvs_error* err) noexcept;
kvs_status iter_open(kvs_view* v, const kvs_iter_options* opt, kvs_iter** out,
                     kvs_error* err) noexcept;
kvs_status iter_next(kvs_iter* it, kvs_pair* out, uint32_t cap, uint64_t bytes_max, uint32_t* n,
                     kvs_error* err) noexcept;
kvs_status iter_next_heads(kvs_iter* it, kvs_head* out, uint32_t cap, uint64_t bytes_max,
                           uint32_t* n, kvs_error* err) noexcept;
kvs_status iter_seek(kvs_iter* it, const kvs_slice* key, kvs_error* err) noexcept;
void iter_close(kvs_iter* it) noexcept;

}  // namespace kvstore::plugin::checked_state
