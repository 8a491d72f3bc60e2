// Counts of the operations that this process has applied.  They are only for metrics.
#pragma once

#include <cstdint>

namespace kvstore::kv {

struct Activity {
  uint64_t puts = 0;
  uint64_t put_bytes = 0;  // of keys and values
  uint64_t deletes = 0;    // operations, not keys
  uint64_t txns = 0;       // with more than one operation
  uint64_t leases_granted = 0;
  uint64_t leases_ended = 0;
  uint64_t compacted_changes = 0;
};

}  // namespace kvstore::kv
