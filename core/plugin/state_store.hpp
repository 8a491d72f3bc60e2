// C++ wrapper for kvstore.state/1: the applied key-value state of one node.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include <kvstore/abi/state.h>

#include "base/bytes.hpp"
#include "base/function_ref.hpp"
#include "base/status.hpp"
#include "plugin/options.hpp"

namespace kvstore::plugin {

struct StateHandle;  // an open state and its count of open child handles

// The last applied log position and its metadata, as read from a view.
struct AppliedMark {
  kvs_log_id at{};
  std::string meta;
};

// Iterates over the pairs of one space in key order. Not thread-safe. Close it before its view.
class Iterator {
 public:
  Iterator(Iterator&& other) noexcept;
  Iterator& operator=(Iterator&& other) noexcept;
  ~Iterator() { close(); }
  void close();

  // Fills the front of `out` with the next pairs and returns how many: at least one, even when it
  // exceeds `bytes_max`, and 0 at the end.  The pairs are borrowed until the next call on this
  // iterator.
  Result<size_t> next(std::span<kvs_pair> out, uint64_t bytes_max);
  // Moves to the first pair at or after `key` (at or before it in reverse), within the bounds.
  Status seek(Bytes key);

 private:
  friend class View;
  Iterator(StateHandle* state, kvs_iter* iter);
  StateHandle* state_;
  kvs_iter* iter_;
};

struct IterateOptions {
  uint32_t space = 0;
  Bytes lower{};  // inclusive; empty: unbounded
  Bytes upper{};  // exclusive; empty: unbounded
  bool reverse = false;
  bool keys_only = false;
};

// A consistent read-only snapshot of the state. Any thread may open, use or close it, but only one
// at a time. Close it after its iterators and before its store.
class View {
 public:
  View(View&& other) noexcept;
  View& operator=(View&& other) noexcept;
  ~View() { close(); }
  void close();

  Result<AppliedMark> applied() const;
  // Calls `sink` once with the whole value, borrowed for that call; kNotFound when the key is
  // absent.
  Status get(uint32_t space, Bytes key, FunctionRef<Status(Bytes)> sink) const;
  // Returns a copy of the value.
  Result<std::string> get(uint32_t space, Bytes key) const;
  // The bounds are borrowed for the call.
  Result<Iterator> iterate(const IterateOptions& options) const;

 private:
  friend class StateStore;
  View(StateHandle* state, kvs_view* view);
  StateHandle* state_;
  kvs_view* view_;
};

// An incoming snapshot, invisible until commit(). The destructor aborts it.
class Restore {
 public:
  Restore(Restore&& other) noexcept;
  Restore& operator=(Restore&& other) noexcept;
  ~Restore() { abort(); }

  // Call on the stream's thread. The pairs are borrowed.
  Status put(uint32_t space, std::span<const kvs_pair> pairs);
  // [apply-thread] Atomically and durably replaces all spaces and the applied mark. Ends the
  // restore, even on failure.
  Status commit(kvs_log_id at, Bytes meta);
  // Idempotent; nothing happens after commit().
  void abort();

 private:
  friend class StateStore;
  Restore(StateHandle* state, kvs_restore* restore);
  StateHandle* state_;
  kvs_restore* restore_;
};

// Owns one open state of a plugin.
//
// Lifecycle: open(), then close() or the destructor. All views, iterators and restores must be
// closed first (asserted).
//
// Concurrency: every call may block on the disk.
// * write, get_many: apply thread.
// * sync: a background thread, concurrently with write.
// * view, restore, capabilities, stats: any thread.
//
// Errors: see state.h. After an environment error, the instance is poisoned and must be closed.
class StateStore {
 public:
  static Result<StateStore> open(const kvs_state_api* table, const kvs_host* host,
                                 const StorageOptions& options, const ProxyOptions& proxy);
  StateStore();
  StateStore(StateStore&& other) noexcept;
  StateStore& operator=(StateStore&& other) noexcept;
  ~StateStore();

  bool is_open() const { return handle_ != nullptr; }
  void close();

  // A set of KVS_CAP_*.
  uint64_t capabilities() const;
  // Applies the operations in order and moves the applied mark, atomically; durable on return only
  // with KVS_KV_SYNC in `flags`.  An empty `meta` keeps the stored one.
  Status write(uint32_t flags, std::span<const kvs_kv_op> ops, kvs_log_id at, Bytes meta);
  // Everything up to the returned mark survives power loss.
  Result<kvs_log_id> sync();
  // Calls `sink(i, found, value)` once for every key, in order; the value is borrowed for that
  // call.
  using FoundSink = FunctionRef<Status(uint32_t, bool, Bytes)>;
  Status get_many(uint32_t space, std::span<const kvs_slice> keys, FoundSink sink) const;

  Result<View> view() const;
  Result<Restore> restore();
  // Returns storage engine statistics as a JSON object.
  Result<std::string> stats() const;
  // Returns NULL if the plugin does not offer the extension.
  const void* get_extension(const char* id) const;

 private:
  std::unique_ptr<StateHandle> handle_;
};

}  // namespace kvstore::plugin
