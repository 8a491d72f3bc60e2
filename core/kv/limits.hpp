// Limits of the state machine, grouped so that tests can lower them.
#pragma once

#include <cstdint>

#include "kv/types.hpp"

namespace kvstore::kv {

// Memory limits for one batch of entries.  They do not affect results.
struct BatchLimits {
  // Limit on stored bytes cached in slots.  The rest is read again on demand, so that small
  // commands on large values use bounded memory.
  uint64_t kept_bytes_max = 16 << 20;
  // Pending changes are flushed between entries when they reach this size.
  uint64_t pending_bytes_max = 16 << 20;
};

// Maximum bytes of keys and values that a transaction reads in ranges, whether returned or not.
// Exceeding it is INVALID.  Data that a range delete moves into the history counts only against
// kTxnHistoryBytesMax.
inline constexpr uint64_t kTxnReadBytesMax = 16 << 20;
// From kWideComparesLevel, comparisons with absent_as_zero may visit and read this many times as
// much.  etcd has no limit, and unlike a read, a comparison cannot run outside its transaction.
inline constexpr uint64_t kWideCompareFactor = 16;

// All limits except `batch` affect results and must be equal on all nodes.  Only tests and the
// Replayer change them.
struct Limits {
  BatchLimits batch;
  RequestLimits requests;
  uint64_t txn_changes_max = kTxnChangesMax;
  uint64_t txn_history_bytes_max = kTxnHistoryBytesMax;
  uint64_t txn_visits_max = kTxnVisitsMax;
  uint64_t txn_read_bytes_max = kTxnReadBytesMax;
  uint64_t result_bytes_max = kResultBytesMax;
  uint64_t open_uploads_max = kOpenUploadsMax;
  uint64_t leases_max = kLeasesMax;
  uint64_t lease_end_keys_max = kLeaseEndKeysMax;
  uint64_t lease_end_bytes_max = kLeaseEndBytesMax;
  uint64_t namespaces_max = kNamespacesMax;
  uint64_t namespace_scan_keys_max = kNamespaceScanKeysMax;
  uint64_t namespace_scan_bytes_max = kNamespaceScanBytesMax;
  bool enforces_policies = true;  // false: access rules and quotas reject nothing
};

}  // namespace kvstore::kv
