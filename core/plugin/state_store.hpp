// C++ wrapper for kvstore.state/1: the applied key-value state of one node.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>

#include <kvstore/abi/state.h>

#include "base/bytes.hpp"
#include "base/status.hpp"
#include "kv/store.hpp"
#include "plugin/options.hpp"

namespace kvstore::plugin {

struct StateHandle;  // an open state and its count of open child handles

// An incoming snapshot, invisible until commit(). The destructor aborts it.
class Restore {
 public:
  // Call on the stream's thread. The pairs are borrowed.
  Status put(uint32_t table, std::span<const kvs_pair> pairs);
  Status put_all(const kv::PairSource& source);
  // [apply-thread] Atomically and durably replaces all tables and the applied mark. Ends the
  // restore, even on failure.
  Status commit(const kv::AppliedMark& mark);
  // Idempotent; nothing happens after commit().
  void abort() { restore_.reset(); }

 private:
  friend class StateStore;
  struct Abort {
    void operator()(kvs_restore* restore) const;
    StateHandle* state;
  };
  Restore(StateHandle* state, kvs_restore* restore);
  StateHandle* state_;
  std::unique_ptr<kvs_restore, Abort> restore_;
};

// Owns one open state of a plugin.
//
// Lifecycle: open(), then close() or the destructor. All views, cursors and restores must be
// closed first (asserted).
//
// Concurrency: every call may block on the disk.
// * write, get_many: apply thread.
// * sync: a background thread, concurrently with write.
// * open_view, restore, stats: any thread.
//
// Errors: see state.h. After an environment error, the instance is poisoned and must be closed.
class StateStore final : public kv::Store {
 public:
  static Result<StateStore> open(const kvs_state_api* table, const kvs_host* host,
                                 const StorageOptions& options, const InstanceOptions& instance);

  bool is_open() const { return handle_ != nullptr; }
  void close() { handle_.reset(); }

  Status get_many(uint32_t table, std::span<const Bytes> keys,
                  const kv::GetManySink& sink) override;
  bool shares_values() const override;
  Status get_heads(uint32_t table, std::span<const Bytes> keys,
                   const kv::GetHeadsSink& sink) override;
  // The write is not durable until sync().
  Status write(std::span<const kv::WriteOp> ops, const kv::AppliedMark& mark) override;
  // Returns the size of the keys and values written since the last call. [apply-thread]
  uint64_t take_written_bytes();
  // Everything up to the returned position survives power loss.
  Result<kvs_log_id> sync();

  // A plugin may limit its views (readers_max in storage-sqlite). At the limit, this asks readers
  // to release theirs.
  Result<std::unique_ptr<kv::View>> open_view() override;
  // `release` must release one view, or wait briefly if all are in use. It returns false if no view
  // is held. It runs on any thread that opens a view. Set it before other threads use the store.
  void set_release_view(std::function<bool()> release);

  // Borrows `hints`.  Set them before other threads use the store.
  void set_hints(kv::VersionHints* hints);
  kv::VersionHints* hints() override;

  // BUSY while another restore is open.
  Result<Restore> restore();
  // Waits until no other restore is open.  [apply-thread]
  Status replace_all(const kv::PairSource& pairs, const kv::AppliedMark& mark) override;
  // Returns true while replace_all() runs.  The holder of a restore must then abort it.
  // [any-thread]
  bool is_replacing() const;
  // Calls kvs_state_api.upgrade, if the plugin has it.  [any-thread]
  void upgrade();
  // Returns storage engine statistics as a JSON object.
  Result<std::string> stats() const;
  // Calls kvs_scrub.step.  END after a cycle, or if the plugin lacks it.  One thread at a time.
  Status scrub() const;
  // Calls kvs_scrub.check_files.  [any-thread]
  Status check_files() const;
  // Returns kvs_disk_space.needed_bytes, or 0 if the plugin does not report it.  [any-thread]
  uint64_t disk_bytes_needed() const;

 private:
  struct Close {
    void operator()(StateHandle* handle) const;
  };
  std::unique_ptr<StateHandle, Close> handle_;
};

}  // namespace kvstore::plugin
