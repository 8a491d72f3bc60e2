// C++ wrapper for kvstore.log/1: the replicated log and the hard state of one node.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include <kvstore/abi/log.h>

#include "base/function_ref.hpp"
#include "base/status.hpp"
#include "plugin/options.hpp"

namespace kvstore::plugin {

// Owns one open log of a plugin.
//
// Lifecycle: open(), then close() or the destructor. Movable. Do not use a moved-from or closed
// store.
//
// Concurrency: every call may block on the disk, so never call from the raft thread.
// * open, close: main thread.
// * write, compact, reset: log thread, one at a time.
// * state, read, term, stats: any thread, concurrently with the writer.
//
// Errors: see log.h. After an environment error (kIo, kNoSpace, kCorrupt, kNoMemory, kInternal),
// the instance is poisoned and must be closed.
class LogStore {
 public:
  static Result<LogStore> open(const kvs_log_api* table, const kvs_host* host,
                               const StorageOptions& options, const InstanceOptions& instance);

  bool is_open() const { return handle_ != nullptr; }
  void close() { handle_.reset(); }

  // One ordered, prefix-atomic step: hard state, then truncation, then entries.  `flags` is a set
  // of KVS_LOG_SYNC, KVS_LOG_SET_HARD_STATE (else `hard` is ignored) and KVS_LOG_TRUNCATE (else
  // `truncate_from` is ignored).  The entries are borrowed for the call.
  Status write(uint32_t flags, const kvs_hard_state& hard, uint64_t truncate_from,
               std::span<const kvs_entry> entries);
  // Drops everything up to and including `upto`, which becomes the base.
  Status compact(kvs_log_id upto);
  // Drops every entry, keeps the hard state; atomic and durable on return.
  Status reset(kvs_log_id base);

  Result<kvs_log_state> state() const;
  // Delivers entries first, first + 1, ... to `sink`, at least one even if it exceeds `max_bytes`;
  // slices are borrowed until the sink returns.  kCompacted below the first entry, kEnd beyond the
  // last.  A sink that fails ends the read with its status.
  using EntrySink = FunctionRef<Status(const kvs_entry&)>;
  Status read(uint64_t first, uint64_t max_count, uint64_t max_bytes, EntrySink sink) const;
  // Returns the term of an entry or of the base.
  Result<uint64_t> term(uint64_t index) const;
  // Returns storage engine statistics as a JSON object.
  Result<std::string> stats() const;
  // Calls kvs_scrub.step.  END after a cycle, or if the plugin lacks it.  One thread at a time.
  Status scrub() const;
  // Calls kvs_scrub.check_files.  [any-thread]
  Status check_files() const;
  // Returns kvs_disk_space.needed_bytes, or 0 if the plugin does not report it.  [any-thread]
  uint64_t disk_bytes_needed() const;
  // Returns true if the plugin offers kvs_log_shared.
  bool shares_syncs() const;

 private:
  struct Handle;
  struct Close {
    void operator()(Handle* handle) const;
  };
  std::unique_ptr<Handle, Close> handle_;
};

}  // namespace kvstore::plugin
