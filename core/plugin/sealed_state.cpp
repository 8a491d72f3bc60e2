// The encrypting proxy for kvstore.state/1.
#include <span>
#include <utility>
#include <vector>

#include <fmt/core.h>

#include "plugin/sealed.hpp"
#include "plugin/slice.hpp"
#include "plugin/state_features.hpp"
#include "plugin/status.hpp"

namespace kvstore::plugin {
namespace sealed_state {
namespace {

using seal::kValueOverheadBytes;

// A handle of the plugin, and all that is needed to use it.
template <typename Handle>
struct Wrapped {
  const kvs_state_api* table;
  GroupKeys keyring;
  Handle* inner = nullptr;
};

// Encrypts the values of one call into a shared buffer.
class ValueWriter {
 public:
  Status reserve(const kvs_slice& value) {
    bytes_ += value.len + kValueOverheadBytes;
    if (value.len <= KVS_STATE_VALUE_BYTES_MAX - kValueOverheadBytes) return Status();
    bytes_ = 0;
    return invalid(fmt::format("a value of {} bytes is too large to encrypt", value.len));
  }
  // Call after reserve() for all values.
  void begin() { next_ = buffer_.get(std::exchange(bytes_, 0)); }
  // Replaces *value with its encrypted form, which is valid until end().
  void seal(const GroupKeys& keyring, uint32_t table, const kvs_slice& key, kvs_slice* value) {
    const char head[] = {'S', static_cast<char>(table)};
    keyring.seal(&sealer_, {head, sizeof head}, to_bytes(key), {to_bytes(*value)}, next_);
    *value = to_slice({next_, value->len + kValueOverheadBytes});
    next_ += value->len;
  }
  void end() { buffer_.trim(); }

 private:
  seal::Sealer sealer_;
  Scratch buffer_;
  size_t bytes_ = 0;
  char* next_ = nullptr;
};

// Decrypts *value into `out`, which must be at least as large, and points *value at the result.
Status open_value(const GroupKeys& keyring, uint32_t table, const kvs_slice& key, kvs_slice* value,
                  char* out) {
  const char head[] = {'S', static_cast<char>(table)};
  if (!keyring.open({head, sizeof head}, to_bytes(key), to_bytes(*value), out)) {
    return corrupt(fmt::format(
        "an encrypted value in table {} fails authentication: it was changed or moved", table));
  }
  *value = to_slice({out, value->len - kValueOverheadBytes});
  return Status();
}

struct State : Wrapped<kvs_state> {
  // [apply-thread]
  ValueWriter writer{};
  std::vector<kvs_kv_op> ops{};
};

using View = Wrapped<kvs_view>;

struct Iter : Wrapped<kvs_iter> {
  uint32_t table_number = 0;
  bool keys_only = false;
  Status damage{};  // kept, so that a later call cannot skip the damaged pair
  Scratch buffer{};
};

struct Staging : Wrapped<kvs_restore> {
  ValueWriter writer{};
  std::vector<kvs_pair> pairs{};
};

State& self(kvs_state* handle) {
  return *reinterpret_cast<State*>(handle);
}
View& self(kvs_view* handle) {
  return *reinterpret_cast<View*>(handle);
}
Iter& self(kvs_iter* handle) {
  return *reinterpret_cast<Iter*>(handle);
}
Staging& self(kvs_restore* handle) {
  return *reinterpret_cast<Staging*>(handle);
}

// Gives `proxy` to the caller if the plugin has opened its handle.
template <typename Proxy, typename Handle>
kvs_status hand_over(kvs_status status, Proxy* proxy, Handle** out) {
  std::unique_ptr<Proxy> owner(proxy);
  if (status == KVS_OK && proxy->inner != nullptr)
    *out = reinterpret_cast<Handle*>(owner.release());
  return status;
}

// Calls the plugin's function with the same arguments.
template <auto kFunction, typename Handle, typename... Args>
kvs_status pass(Handle* handle, Args... args) noexcept {
  return (self(handle).table->*kFunction)(self(handle).inner, args...);
}

// The same for a function that frees its handle.
template <auto kFunction, typename Result, typename Handle, typename... Args>
Result pass_and_free(Handle* handle, Args... args) noexcept {
  const std::unique_ptr<std::remove_reference_t<decltype(self(handle))>> proxy(&self(handle));
  return (proxy->table->*kFunction)(proxy->inner, args...);
}

kvs_status open(const kvs_host* host, const kvs_storage_options* raw, kvs_state** out,
                kvs_error* err) noexcept {
  const auto& options = *reinterpret_cast<const SealedOptions<kvs_state_api>*>(raw);
  auto* state = new State{{options.plugin, {options.keyring, options.group}}};
  return hand_over(state->table->open(host, raw, &state->inner, err), state, out);
}

kvs_status write(kvs_state* handle, const kvs_kv_batch* batch, kvs_error* err) noexcept {
  State& state = self(handle);
  state.ops.assign(batch->ops, batch->ops + batch->op_count);
  for (const kvs_kv_op& op : state.ops) {
    if (op.kind == KVS_KV_APPEND_STORED)
      return fill_error(err, Status(Code::kUnsupported, "an encrypted value cannot be moved"));
    if (op.kind != KVS_KV_PUT) continue;
    if (Status s = state.writer.reserve(op.value); !s.ok()) return fill_error(err, s);
  }
  state.writer.begin();
  for (kvs_kv_op& op : state.ops) {
    if (op.kind == KVS_KV_PUT) state.writer.seal(state.keyring, op.table, op.key, &op.value);
  }
  kvs_kv_batch sealed = *batch;
  sealed.ops = state.ops.data();
  const kvs_status status = state.table->write(state.inner, &sealed, err);
  state.writer.end();
  return status;
}

// One call of get_many() or view_get().  Each call has its own buffer, because a sink may read too.
template <typename Sink>
struct Get {
  GroupKeys keyring;
  uint32_t table;
  std::span<const kvs_slice> keys;
  Sink sink;
  void* ctx;
  Status damage{};
  Scratch buffer{};

  bool open(uint32_t i, kvs_slice* value) {
    damage = open_value(keyring, table, keys[i], value, buffer.get(value->len));
    return damage.ok();
  }
  kvs_status finish(kvs_status status, kvs_error* err) const {
    return damage.ok() ? status : fill_error(err, damage);
  }
};

kvs_status open_found(void* ctx, uint32_t i, uint32_t found, const kvs_slice* stored) noexcept {
  auto& get = *static_cast<Get<kvs_found_sink>*>(ctx);
  // The checking proxy reports invalid arguments.
  if (found == 0 || stored == nullptr || i >= get.keys.size()) {
    return get.sink(get.ctx, i, found, stored);
  }
  kvs_slice value = *stored;
  if (!get.damage.ok() || !get.open(i, &value)) return KVS_E_CORRUPT;
  return get.sink(get.ctx, i, found, &value);
}

kvs_status get_many(kvs_state* handle, uint32_t table, const kvs_slice* keys, uint32_t n,
                    kvs_found_sink sink, void* ctx, kvs_error* err) noexcept {
  const State& state = self(handle);
  Get<kvs_found_sink> get{state.keyring, table, {keys, n}, sink, ctx};
  return get.finish(state.table->get_many(state.inner, table, keys, n, open_found, &get, err), err);
}

kvs_status view_open(kvs_state* handle, kvs_view** out, kvs_error* err) noexcept {
  const State& state = self(handle);
  auto* view = new View{state.table, state.keyring};
  return hand_over(state.table->view_open(state.inner, &view->inner, err), view, out);
}

kvs_status open_one(void* ctx, const kvs_slice* stored) noexcept {
  auto& get = *static_cast<Get<kvs_slice_sink>*>(ctx);
  kvs_slice value = *stored;
  if (!get.open(0, &value)) return KVS_E_CORRUPT;
  return get.sink(get.ctx, &value);
}

kvs_status view_get(kvs_view* handle, uint32_t table, const kvs_slice* key, kvs_slice_sink sink,
                    void* ctx, kvs_error* err) noexcept {
  const View& view = self(handle);
  Get<kvs_slice_sink> get{view.keyring, table, {key, 1}, sink, ctx};
  return get.finish(view.table->view_get(view.inner, table, key, open_one, &get, err), err);
}

kvs_status iter_open(kvs_view* handle, const kvs_iter_options* options, kvs_iter** out,
                     kvs_error* err) noexcept {
  const View& view = self(handle);
  const bool keys_only = (options->flags & KVS_ITER_KEYS_ONLY) != 0;
  auto* iter = new Iter{{view.table, view.keyring}, options->table, keys_only};
  return hand_over(view.table->iter_open(view.inner, options, &iter->inner, err), iter, out);
}

Status open_pairs(Iter& iter, std::span<kvs_pair> pairs) {
  size_t bytes = 0;
  for (const kvs_pair& pair : pairs) bytes += pair.value.len;
  char* out = iter.buffer.get(bytes);
  for (kvs_pair& pair : pairs) {
    Status status = open_value(iter.keyring, iter.table_number, pair.key, &pair.value, out);
    if (!status.ok()) return status;
    out += pair.value.len;
  }
  return Status();
}

kvs_status iter_next(kvs_iter* handle, kvs_pair* out, uint32_t cap, uint64_t bytes_max, uint32_t* n,
                     kvs_error* err) noexcept {
  Iter& iter = self(handle);
  if (iter.damage.ok()) {
    const kvs_status status = iter.table->iter_next(iter.inner, out, cap, bytes_max, n, err);
    if (status != KVS_OK || iter.keys_only) return status;
    iter.damage = open_pairs(iter, {out, std::min(*n, cap)});
    if (iter.damage.ok()) return KVS_OK;
  }
  *n = 0;
  return fill_error(err, iter.damage);
}

kvs_status restore_begin(kvs_state* handle, kvs_restore** out, kvs_error* err) noexcept {
  const State& state = self(handle);
  auto* staging = new Staging{{state.table, state.keyring}};
  return hand_over(state.table->restore_begin(state.inner, &staging->inner, err), staging, out);
}

kvs_status restore_put(kvs_restore* handle, uint32_t table, const kvs_pair* pairs, uint32_t n,
                       kvs_error* err) noexcept {
  Staging& staging = self(handle);
  staging.pairs.assign(pairs, pairs + n);
  for (const kvs_pair& pair : staging.pairs) {
    if (Status s = staging.writer.reserve(pair.value); !s.ok()) return fill_error(err, s);
  }
  staging.writer.begin();
  for (kvs_pair& pair : staging.pairs) {
    staging.writer.seal(staging.keyring, table, pair.key, &pair.value);
  }
  const kvs_status status =
      staging.table->restore_put(staging.inner, table, staging.pairs.data(), n, err);
  staging.writer.end();
  return status;
}

using Api = kvs_state_api;
constexpr Api kTable = {
    .struct_size = sizeof(Api),
    .format = {},
    .open = open,
    .close = pass_and_free<&Api::close>,
    .get_extension = [](kvs_state* handle, const char* id) noexcept -> const void* {
      // Another extension could bypass the encryption.
      const std::string_view wanted(id);
      if (wanted != KVS_DISK_SPACE_ID && wanted != KVS_SCRUB_ID) return nullptr;
      return self(handle).table->get_extension(self(handle).inner, id);
    },
    .write = write,
    .sync = pass<&Api::sync>,
    .get_many = get_many,
    .view_open = view_open,
    .view_close = pass_and_free<&Api::view_close>,
    .view_applied = pass<&Api::view_applied>,
    .view_get = view_get,
    .iter_open = iter_open,
    .iter_next = iter_next,
    .iter_seek = pass<&Api::iter_seek>,
    .iter_close = pass_and_free<&Api::iter_close>,
    .restore_begin = restore_begin,
    .restore_put = restore_put,
    .restore_commit = pass_and_free<&Api::restore_commit>,
    .restore_abort = pass_and_free<&Api::restore_abort>,
    .stats = pass<&Api::stats>,
    // A value can be authenticated only as a whole, and only under its own key.
    .get_heads = nullptr,
    .iter_next_heads = nullptr,
    .next_format = 0,
    .reserved = 0,
    .upgrade =
        [](kvs_state* handle) noexcept { upgrade_format(self(handle).table, self(handle).inner); }};

}  // namespace
}  // namespace sealed_state

const kvs_state_api* sealed_proxy(const kvs_state_api*) {
  return &sealed_state::kTable;
}

}  // namespace kvstore::plugin
