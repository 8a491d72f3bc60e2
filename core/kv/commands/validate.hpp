// Validation of transactions, independent of the stored state.
#pragma once

#include "base/status.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

// Returns INVALID, naming the comparison or operation and the problem, unless:
// - Single keys are not empty.  The key of a put has at most kKeyBytesMax bytes.  Other keys and
//   range bounds may have one more.
// - A kUntil range has an end.
// - A put has a single key, and either an inline value of at most kPartBytes or an upload.
// - A put does not have both a lease and a TTL.
// - A key is put at most once per branch, and an upload is used at most once per transaction.
//   A branch includes its nested transactions, whose two branches may put the same key.
// - Nested transactions are within kTxnDepthMax and kTxnNestedEntriesMax.
// - A put does not set what it keeps.
// - The flags are valid for the kind of operation.
// - The request id and principal are within the limits of RequestId.
//
// The state machine makes the same check, so calling this first only saves a trip through the log.
Status validate_txn(const Txn& txn);

// Returns the minimum cluster feature level at which the command may be proposed.
uint32_t required_level(const Command& command);
// Returns the number of puts that keep their value, and thus write more than the command holds.
uint64_t count_copies(const Command& command);

// INVALID, naming the limit, unless ttl_ms is in kTtlMsMin..ttl_ms_max.
Status validate_ttl(uint64_t ttl_ms, uint64_t ttl_ms_max);

// Returns the error for a transaction that exceeds kTxnDepthMax.
Status nested_too_deeply();

// INVALID unless the range obeys the rules above.
Status validate_range(const Range& range);

}  // namespace kvstore::kv
