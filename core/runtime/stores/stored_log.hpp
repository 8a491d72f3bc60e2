// A plugin's log, in the types of Raft.
#pragma once

#include <functional>
#include <utility>
#include <vector>

#include "controller/replicas/journal.hpp"
#include "kv/apply/state_machine.hpp"
#include "plugin/log_store.hpp"

namespace kvstore::node::runtime {

// For one writer at a time.  `store` must outlive it.
class StoredLog final : public WritableLog {
 public:
  // Takes an error of a change.  Returns true if it has durably retired the replica.  The log is
  // then abandoned: all changes seem to succeed, so that the logs that share its writer go on.
  using Contain = std::function<bool(const Status&)>;

  explicit StoredLog(plugin::LogStore* store, Contain contain = nullptr)
      : store_(store), contain_(std::move(contain)) {}

  bool is_abandoned() const { return is_abandoned_; }

  Status write(const raft::LogWrite& write, bool syncs) override;
  Status compact(raft::LogId upto) override;
  Status reset(raft::LogId base);
  Result<Extent> extent() const override;

 private:
  Status change(FunctionRef<Status()> run);

  plugin::LogStore* const store_;
  const Contain contain_;
  bool is_abandoned_ = false;
  std::vector<kvs_entry> entries_;  // scratch
};

// The result borrows the data of `e`.
kv::LogEntry to_kv(const raft::Entry& e);
// Converts an entry read from the log. CORRUPT on a checksum mismatch.
Result<raft::Entry> entry_from_abi(const kvs_entry& e);
// Appends entries of the log to `entries`.  After damage, it has those before it.
Status read_entries(const plugin::LogStore& log, uint64_t first, uint64_t count,
                    std::vector<raft::Entry>* entries, uint64_t bytes_max = 4 << 20);
// Passes all entries of the log to `visit`, after checking them and their order.
Status read_whole_log(const plugin::LogStore& log, FunctionRef<Status(const raft::Entry&)> visit);
// Returns the index of the last change of the access rules in the log after `applied_index`, or 0.
Result<uint64_t> find_rules_change(const plugin::LogStore& log, uint64_t applied_index);

}  // namespace kvstore::node::runtime
