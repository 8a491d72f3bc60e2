// Builds the table of kvstore.state/1 from four C++ classes:
//
//   constexpr kvs_state_api kState = kvstore::sdk::state_table<State, View, Iter, Restore>();
//
//   class State {
//    public:
//     explicit State(const sdk::StorageOptions& options);  // opens; the destructor closes
//     void write(const sdk::Batch& batch);                 // one call at a time
//     kvs_log_id sync();    // concurrent with everything; returns the durable mark
//     std::string stats();  // optional; a JSON object
//     uint64_t disk_bytes_needed() noexcept;  // optional; see kvs_disk_space
//     bool scrub_step();                      // optional; see kvs_scrub; false: END
//     void check_files();                     // optional; see kvs_scrub
//     // Optional, on the writer's thread.  Without it, get_many() opens a View.
//     kvs_status get_many(uint32_t table, std::span<const kvs_slice> keys, sdk::FoundSink out);
//   };
//   class View {  // one thread at a time, but not always the same one
//    public:
//     explicit View(State& state);  // any thread, concurrent with everything
//     sdk::Applied applied();
//     // Returns out(value), or KVS_E_NOT_FOUND.
//     kvs_status get(uint32_t table, std::string_view key, sdk::ValueSink out);
//   };
//   class Iter {
//    public:
//     Iter(View& view, const sdk::Range& range);  // `range` is not empty and outlives the Iter
//     // Adds the next pairs until out.add() returns false or the range ends.  The next call begins
//     // with the pair that was refused.
//     void fill(sdk::PairSink& out);
//     // Optional; see iter_seek.  Without it, a seek constructs a new Iter with a smaller range.
//     void seek(std::string_view key);
//   };
//   class Restore {  // the destructor discards the pairs unless they were committed
//    public:
//     explicit Restore(State& state);  // concurrent with write(), as is put()
//     void put(uint32_t table, std::span<const kvs_pair> pairs);
//     void commit(const sdk::Applied& applied);  // on the writer's thread
//   };
//
// A plugin that stores large values apart from their keys adds these two functions.  Its batches
// can then contain KVS_KV_APPEND_STORED.
//
//   kvs_status State::get_heads(uint32_t table, std::span<const kvs_slice> keys, sdk::HeadSink);
//   void Iter::fill_heads(sdk::PairSink& out);  // like fill(), with out.add_head()
//
// For kvs_state_api.upgrade, add these to State:
//
//   static constexpr uint32_t kNextFormat = 2;
//   void upgrade() noexcept;
//
// state.h describes each function.  The table validates all arguments before it calls the classes.
// Report a failure by throwing sdk::Error.  The table converts it to a status, and poisons the
// state if it is an environment error.  A failure of Restore() or put() ends only the restore.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include <kvstore/abi/state.h>
#include <kvstore/sdk/state_types.hpp>
#include <kvstore/sdk/storage.hpp>

namespace kvstore::sdk {

namespace detail {

inline void check_table(uint32_t table) {
  require(table < KVS_STATE_TABLES, "table must be less than 16");
}

inline kvs_applied checked_applied(const kvs_applied* raw) {
  require(raw != nullptr && KVS_COVERS(raw, at), "applied is missing");
  const kvs_applied applied = copy_options(raw);
  check_slice(applied.meta);
  return applied;
}

// The mark may stay the same or advance.  Its term must not decrease.
inline void check_mark(const kvs_log_id& at, const kvs_log_id& stored) {
  if (at.index == stored.index && at.term == stored.term) return;
  if (at.index > stored.index && at.term >= stored.term) return;
  throw Error(KVS_E_INVALID, "applied mark (term " + std::to_string(at.term) + ", index " +
                                 std::to_string(at.index) + ") does not follow (term " +
                                 std::to_string(stored.term) + ", index " +
                                 std::to_string(stored.index) + ")");
}

inline Batch checked_batch(const kvs_kv_batch& b, const kvs_log_id& stored, uint32_t kind_max) {
  check_flags(b.flags, KVS_KV_SYNC, "write");
  require(b.ops != nullptr || b.op_count == 0, "ops is NULL but op_count is not 0");
  const kvs_applied applied = checked_applied(b.applied);
  check_mark(applied.at, stored);
  const Batch batch{{b.ops, b.op_count}, applied.at, view(applied.meta), b.flags != 0};
  uint32_t previous_kind = 0;
  for (const kvs_kv_op& op : batch.ops) {
    if (op.kind < KVS_KV_PUT || op.kind > kind_max) {
      throw Error(KVS_E_UNSUPPORTED, "unknown operation kind " + std::to_string(op.kind));
    }
    require(op.kind != KVS_KV_APPEND_STORED || previous_kind == KVS_KV_PUT,
            "APPEND_STORED does not follow a PUT");
    previous_kind = op.kind;
    check_table(op.table);
    check_slice(op.key);
    check_slice(op.value);
  }
  return batch;
}

inline Range checked_range(const kvs_iter_options& o) {
  check_flags(o.flags, KVS_ITER_REVERSE | KVS_ITER_KEYS_ONLY, "iter_open");
  check_table(o.table);
  check_slice(o.lower);
  check_slice(o.upper);
  Range range{o.table, std::string(view(o.lower)), std::nullopt, (o.flags & KVS_ITER_REVERSE) != 0,
              (o.flags & KVS_ITER_KEYS_ONLY) != 0};
  if (o.upper.len > 0) range.upper = view(o.upper);
  return range;
}

// The objects behind the handles, and the functions of the table.
template <typename State, typename View, typename Iter, typename Restore>
struct StateAdapter {
  static constexpr bool kHasHeads = requires(State & state, HeadSink out) {
    state.get_heads(uint32_t{}, std::span<const kvs_slice>(), out);
  };
  static constexpr uint32_t kKindMax =
      kHasHeads ? uint32_t{KVS_KV_APPEND_STORED} : uint32_t{KVS_KV_DELETE_RANGE};

  struct StateHandle {
    StateHandle(const kvs_host* host, const kvs_storage_options* options)
        : state(storage_options(host, options, latch)), mark(View(state).applied().at) {}
    FailureLatch latch;
    State state;
    const DiskSpace disk_space{state};
    const Scrub scrub{state};
    kvs_log_id mark;  // only the writer uses it
  };
  struct ViewHandle {
    explicit ViewHandle(StateHandle& s) : latch(s.latch), view(s.state) {}
    FailureLatch& latch;
    View view;
  };
  struct IterHandle {
    IterHandle(ViewHandle& v, const Range& range) : parent(v), whole(range), rest(range) {}
    // Constructs the Iter at its first use.  Returns null if the range is empty.
    Iter* get() {
      if (!iter && (!rest.upper || rest.lower < *rest.upper)) iter.emplace(parent.view, rest);
      return iter ? &*iter : nullptr;
    }
    void seek(std::string_view key) {
      if constexpr (requires { iter->seek(key); }) {
        if (Iter* it = get()) call_void([&] { return it->seek(key); });
      } else {
        iter.reset();
        rest = whole;
        if (!rest.reverse && key > rest.lower) rest.lower = key;
        // The upper bound is exclusive, so it becomes the key's immediate successor.
        if (rest.reverse && (!rest.upper || key < *rest.upper))
          rest.upper = std::string(key) + '\0';
      }
    }
    ViewHandle& parent;
    const Range whole;
    Range rest;  // the part of `whole` from the last seek on
    std::optional<Iter> iter;
    PairSink pairs;
  };
  struct RestoreHandle {
    explicit RestoreHandle(StateHandle& s) : parent(s), restore(s.state) {}
    StateHandle& parent;
    Restore restore;
  };

  static StateHandle& of(kvs_state* s) { return *reinterpret_cast<StateHandle*>(s); }
  static ViewHandle& of(kvs_view* v) { return *reinterpret_cast<ViewHandle*>(v); }
  static IterHandle& of(kvs_iter* it) { return *reinterpret_cast<IterHandle*>(it); }
  static RestoreHandle& of(kvs_restore* r) { return *reinterpret_cast<RestoreHandle*>(r); }

  template <typename Handle>
  static void close(Handle* handle) noexcept {
    delete &of(handle);
  }

  static kvs_status open(const kvs_host* host, const kvs_storage_options* options, kvs_state** out,
                         kvs_error* err) noexcept {
    return guard(err, [&] { *out = reinterpret_cast<kvs_state*>(new StateHandle(host, options)); });
  }

  static kvs_status write(kvs_state* s, const kvs_kv_batch* b, kvs_error* err) noexcept {
    return of(s).latch.write(err, [&] {
      const Batch batch = checked_batch(copy_options(b), of(s).mark, kKindMax);
      call_void([&] { return of(s).state.write(batch); });
      of(s).mark = batch.at;
    });
  }

  static kvs_status sync(kvs_state* s, kvs_log_id* durable, kvs_error* err) noexcept {
    return of(s).latch.write(err, [&] { *durable = of(s).state.sync(); });
  }

  static kvs_status get_many(kvs_state* s, uint32_t table, const kvs_slice* keys, uint32_t n,
                             kvs_found_sink sink, void* ctx, kvs_error* err) noexcept {
    return of(s).latch.read(err, [&] {
      check_table(table);
      return get_each(of(s).state, table, {keys, n}, {sink, ctx});
    });
  }

  static kvs_status get_heads(kvs_state* s, uint32_t table, const kvs_slice* keys, uint32_t n,
                              kvs_head_sink sink, void* ctx, kvs_error* err) noexcept {
    return of(s).latch.read(err, [&] {
      check_table(table);
      return of(s).state.get_heads(table, {keys, n}, HeadSink{keys, sink, ctx});
    });
  }

  static kvs_status get_each(State& state, uint32_t table, std::span<const kvs_slice> keys,
                             FoundSink out) {
    if constexpr (requires { state.get_many(table, keys, out); }) {
      return state.get_many(table, keys, out);
    } else {
      struct Lookup {
        FoundSink out;
        size_t i;
        bool found;
      };
      const kvs_slice_sink on_value = [](void* ctx, const kvs_slice* value) noexcept {
        Lookup& lookup = *static_cast<Lookup*>(ctx);
        lookup.found = true;
        return lookup.out(lookup.i, view(*value));
      };
      View latest(state);
      for (size_t i = 0; i < keys.size(); ++i) {
        Lookup lookup{out, i, false};
        kvs_status status = latest.get(table, view(keys[i]), {on_value, &lookup});
        if (status == KVS_E_NOT_FOUND && !lookup.found) status = out(i, std::nullopt);
        if (status != KVS_OK) return status;
      }
      return KVS_OK;
    }
  }

  static kvs_status view_open(kvs_state* s, kvs_view** out, kvs_error* err) noexcept {
    return of(s).latch.read(err,
                            [&] { *out = reinterpret_cast<kvs_view*>(new ViewHandle(of(s))); });
  }

  static kvs_status view_applied(kvs_view* v, kvs_log_id* at, kvs_slice_sink meta, void* ctx,
                                 kvs_error* err) noexcept {
    return of(v).latch.read(err, [&]() -> kvs_status {
      const Applied applied = of(v).view.applied();
      *at = applied.at;
      return meta == nullptr ? KVS_OK : ValueSink{meta, ctx}(applied.meta);
    });
  }

  static kvs_status view_get(kvs_view* v, uint32_t table, const kvs_slice* key, kvs_slice_sink sink,
                             void* ctx, kvs_error* err) noexcept {
    return of(v).latch.read(err, [&] {
      check_table(table);
      return of(v).view.get(table, view(*key), {sink, ctx});
    });
  }

  static kvs_status iter_open(kvs_view* v, const kvs_iter_options* options, kvs_iter** out,
                              kvs_error* err) noexcept {
    return of(v).latch.read(err, [&] {
      *out =
          reinterpret_cast<kvs_iter*>(new IterHandle(of(v), checked_range(copy_options(options))));
    });
  }

  template <typename Item>
  static kvs_status iter_next(kvs_iter* it, Item* out, uint32_t cap, uint64_t bytes_max,
                              uint32_t* n, kvs_error* err) noexcept {
    IterHandle& self = of(it);
    return self.parent.latch.read(err, [&]() -> kvs_status {
      require(cap > 0, "cap is 0");
      *n = 0;
      self.pairs.reset(cap, bytes_max, self.whole.keys_only);
      if (Iter* iter = self.get()) {
        if constexpr (std::is_same_v<Item, kvs_head>) {
          call_void([&] { return iter->fill_heads(self.pairs); });
        } else {
          call_void([&] { return iter->fill(self.pairs); });
        }
      }
      *n = self.pairs.export_to(out);
      return *n == 0 ? KVS_E_END : KVS_OK;
    });
  }

  static kvs_status iter_seek(kvs_iter* it, const kvs_slice* key, kvs_error* err) noexcept {
    return of(it).parent.latch.read(err, [&] { of(it).seek(view(*key)); });
  }

  static kvs_status restore_begin(kvs_state* s, kvs_restore** out, kvs_error* err) noexcept {
    return guard(err, [&] {
      of(s).latch.check();
      *out = reinterpret_cast<kvs_restore*>(new RestoreHandle(of(s)));
    });
  }

  static kvs_status restore_put(kvs_restore* r, uint32_t table, const kvs_pair* pairs, uint32_t n,
                                kvs_error* err) noexcept {
    return guard(err, [&] {
      check_table(table);
      call_void([&] { return of(r).restore.put(table, {pairs, n}); });
    });
  }

  static kvs_status restore_commit(kvs_restore* r, const kvs_applied* raw,
                                   kvs_error* err) noexcept {
    const std::unique_ptr<RestoreHandle> self(&of(r));
    return self->parent.latch.write(err, [&] {
      const kvs_applied applied = checked_applied(raw);
      const Applied owned{applied.at, std::string(view(applied.meta))};
      call_void([&] { return self->restore.commit(owned); });
      self->parent.mark = applied.at;
    });
  }
};

}  // namespace detail

// `format` has the versions of the plugin's files; see kvs_storage_format.
template <typename State, typename View, typename Iter, typename Restore>
constexpr kvs_state_api state_table(kvs_storage_format format = {}) {
  using Adapter = detail::StateAdapter<State, View, Iter, Restore>;
  kvs_state_api t{};
  t.struct_size = sizeof t;
  t.format = format;
  t.open = Adapter::open;
  t.close = Adapter::close;
  t.get_extension = [](kvs_state* s, const char* id) noexcept {
    if (const void* found = Adapter::of(s).scrub.extension(id)) return found;
    return Adapter::of(s).disk_space.extension(id);
  };
  t.write = Adapter::write;
  t.sync = Adapter::sync;
  t.get_many = Adapter::get_many;
  t.view_open = Adapter::view_open;
  t.view_close = Adapter::close;
  t.view_applied = Adapter::view_applied;
  t.view_get = Adapter::view_get;
  t.iter_open = Adapter::iter_open;
  t.iter_next = Adapter::template iter_next<kvs_pair>;
  t.iter_seek = Adapter::iter_seek;
  t.iter_close = Adapter::close;
  t.restore_begin = Adapter::restore_begin;
  t.restore_put = Adapter::restore_put;
  t.restore_commit = Adapter::restore_commit;
  t.restore_abort = Adapter::close;
  t.stats = [](kvs_state* s, kvs_slice_sink sink, void* ctx) noexcept {
    return detail::deliver_stats(Adapter::of(s).state, sink, ctx);
  };
  if constexpr (Adapter::kHasHeads) {
    t.get_heads = Adapter::get_heads;
    t.iter_next_heads = Adapter::template iter_next<kvs_head>;
  }
  if constexpr (requires { State::kNextFormat; }) {
    t.next_format = State::kNextFormat;
    t.upgrade = [](kvs_state* s) noexcept { Adapter::of(s).state.upgrade(); };
  }
  return t;
}

}  // namespace kvstore::sdk
