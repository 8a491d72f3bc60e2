// Executes LeaseEnd: deletes leases and their keys in bounded steps.
#pragma once

#include <deque>
#include <string>
#include <vector>

#include "kv/apply/batch.hpp"
#include "kv/apply/leases.hpp"
#include "kv/apply/txn_executor.hpp"

namespace kvstore::kv {

// Lifecycle: one per state machine; call run() for each LeaseEnd in log order.
class LeaseRevoker {
 public:
  LeaseRevoker(Batch* batch, Leases* leases, TxnExecutor* txns, const Limits& limits)
      : batch_(*batch), leases_(*leases), txns_(*txns), limits_(limits) {}

  // Call before each batch, after Batch::begin().
  void begin_batch() { keys_.clear(); }
  // Returns an error only if the store failed or is corrupt.  Other outcomes are in *result.
  Status run(const LeaseEnd& end, CommandResult* result);

 private:
  // The deletions of one command.
  struct Chunk {
    std::vector<Op> deletes;
    std::vector<uint32_t> slots;
    uint64_t bytes = 0;
  };

  uint64_t keys_max() const;
  bool is_full(const Chunk& chunk) const {
    return chunk.deletes.size() >= keys_max() || chunk.bytes >= limits_.lease_end_bytes_max;
  }
  std::vector<uint64_t> existing_ids(const LeaseEnd& end) const;
  Status take_keys(uint64_t id, Chunk* chunk, bool* all);
  Status take_key(uint64_t id, const std::string& key, Chunk* chunk);

  Batch& batch_;
  Leases& leases_;
  TxnExecutor& txns_;
  const Limits limits_;
  std::deque<std::string> keys_;  // owns the keys of adopted slots
};

}  // namespace kvstore::kv
