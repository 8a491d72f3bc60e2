// A state with one of the faults that README.md lists.
#include <algorithm>
#include <deque>
#include <map>
#include <string>
#include <thread>
#include <vector>

#include <kvstore/abi/state.h>
#include <kvstore/sdk/slice.hpp>

#include "wrapper.hpp"

namespace kvstore::sabotage {
namespace {

const kvs_state_api& inner() {
  return good<kvs_state_api>(KVS_STATE_ID);
}

// What the faults remember.  The cases that catch them have one instance.
struct {
  kvs_state* state = nullptr;
  std::string meta;
  std::string lower;
  std::thread::id view_thread;
  std::map<kvs_iter*, kvs_view*> own_views;
} memory;

kvs_status write_state(kvs_state* s, const kvs_kv_batch* given, kvs_error* err) noexcept {
  kvs_kv_batch batch = *given;
  batch.struct_size = sizeof batch;
  std::vector<kvs_kv_op> ops;
  std::deque<std::string> ends;
  for (uint64_t i = 0; i < batch.op_count; ++i) {
    kvs_kv_op op = batch.ops[i];
    if (is("skips-unknown-operations") && (op.kind < KVS_KV_PUT || op.kind > KVS_KV_DELETE_RANGE))
      continue;
    if (is("cuts-keys-at-511-bytes")) op.key.len = std::min<size_t>(op.key.len, 511);
    if (is("range-delete-includes-its-end") && op.kind == KVS_KV_DELETE_RANGE && op.value.len > 0) {
      op.value = sdk::slice(ends.emplace_back(std::string(sdk::view(op.value)) + '\0'));
    }
    if (op.kind == KVS_KV_APPEND_STORED && is("ignores-append-stored")) continue;
    ops.push_back(op);
  }
  if (is("applies-deletes-last")) {
    std::stable_partition(ops.begin(), ops.end(),
                          [](const kvs_kv_op& op) { return op.kind == KVS_KV_PUT; });
  }
  if (is("ignores-unknown-batch-flags")) batch.flags &= KVS_KV_SYNC;
  if (is("restore-keeps-the-blob")) memory.meta = sdk::view(batch.applied->meta);
  batch.ops = ops.data();
  batch.op_count = ops.size();
  return inner().write(s, &batch, err);
}

kvs_status sync_state(kvs_state* s, kvs_log_id* durable, kvs_error* err) noexcept {
  const kvs_status status = inner().sync(s, durable, err);
  if (is("sync-reports-an-old-mark") && durable->index > 0) --durable->index;
  return status;
}

kvs_status view_open(kvs_state* s, kvs_view** out, kvs_error* err) noexcept {
  if (is("iterator-sees-later-writes")) memory.state = s;
  if (is("binds-views-to-threads")) memory.view_thread = std::this_thread::get_id();
  return inner().view_open(s, out, err);
}

kvs_status iter_open(kvs_view* v, const kvs_iter_options* options, kvs_iter** out,
                     kvs_error* err) noexcept {
  if (is("binds-views-to-threads") && memory.view_thread != std::this_thread::get_id()) {
    return KVS_E_INVALID;
  }
  if (is("seek-clamps-to-the-lower-bound")) memory.lower = sdk::view(options->lower);
  if (!is("iterator-sees-later-writes")) return inner().iter_open(v, options, out, err);
  inner().view_open(memory.state, &v, err);
  const kvs_status status = inner().iter_open(v, options, out, err);
  memory.own_views[*out] = v;
  return status;
}

bool less_as_signed(const kvs_pair& a, const kvs_pair& b) {
  return std::ranges::lexicographical_compare(sdk::view(a.key), sdk::view(b.key),
                                              std::less<signed char>());
}

kvs_status iter_next(kvs_iter* it, kvs_pair* out, uint32_t cap, uint64_t bytes_max, uint32_t* n,
                     kvs_error* err) noexcept {
  if (is("ignores-bytes-max")) bytes_max = UINT64_MAX;
  const kvs_status status = inner().iter_next(it, out, cap, bytes_max, n, err);
  if (is("sorts-signed-bytes") && status == KVS_OK) std::sort(out, out + *n, less_as_signed);
  return status;
}

kvs_status iter_next_heads(kvs_iter* it, kvs_head* out, uint32_t cap, uint64_t bytes_max,
                           uint32_t* n, kvs_error* err) noexcept {
  const kvs_status status = inner().iter_next_heads(it, out, cap, bytes_max, n, err);
  if (is("head-has-its-own-size") && status == KVS_OK) out->value_bytes = out->bytes.len;
  return status;
}

kvs_status iter_seek(kvs_iter* it, const kvs_slice* key, kvs_error* err) noexcept {
  const kvs_slice lower = sdk::slice(memory.lower);
  if (is("seek-clamps-to-the-lower-bound") && sdk::view(*key) < memory.lower) key = &lower;
  return inner().iter_seek(it, key, err);
}

void iter_close(kvs_iter* it) noexcept {
  inner().iter_close(it);
  if (is("iterator-sees-later-writes")) inner().view_close(memory.own_views.at(it));
}

kvs_status restore_commit(kvs_restore* r, const kvs_applied* given, kvs_error* err) noexcept {
  kvs_applied applied = *given;
  applied.struct_size = sizeof applied;
  if (is("restore-keeps-the-blob") && applied.meta.len == 0) applied.meta = sdk::slice(memory.meta);
  return inner().restore_commit(r, &applied, err);
}

void change_state(kvs_state_api& table) {
  table.write = write_state;
  table.sync = sync_state;
  table.view_open = view_open;
  table.iter_open = iter_open;
  table.iter_next = iter_next;
  if (table.iter_next_heads != nullptr) table.iter_next_heads = iter_next_heads;
  table.iter_seek = iter_seek;
  table.iter_close = iter_close;
  table.restore_commit = restore_commit;
}

}  // namespace
}  // namespace kvstore::sabotage

KVS_WRAPPER_ENTRY(kvs_state_api, KVS_STATE_ID, kvstore::sabotage::change_state)
