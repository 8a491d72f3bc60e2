// Shows that the host stays within the sizes that log.h and state.h promise to storage plugins.
#include <kvstore/abi/log.h>
#include <kvstore/abi/state.h>

#include "kv/types.hpp"
#include "node/membership.hpp"
#include "plugin/sealed.hpp"
#include "wire/message_limits.hpp"
#include "wire/snapshot_stream.hpp"

namespace kvstore::node::runtime {
namespace {

// A client's bound may be one byte longer than a key. The range of that single key ends one byte
// later still.
constexpr uint64_t kUserBoundBytesMax = kv::kKeyBytesMax + 2;
// Table 3 has the longest keys. It doubles each zero byte, and appends two bytes and a revision.
static_assert(2 * kUserBoundBytesMax + 2 + sizeof(uint64_t) <= KVS_STATE_KEY_BYTES_MAX);

// Encryption makes values and entries longer.
constexpr uint64_t kPlainValueBytesMax = KVS_STATE_VALUE_BYTES_MAX - seal::kValueOverheadBytes;
constexpr uint64_t kPlainEntryBytesMax =
    KVS_LOG_ENTRY_BYTES_MAX - plugin::kSealedEntryOverheadBytes;

// Table 4 has the largest values that hold client data: a key and its previous version. The fields
// of a version and its 63 links take less than 2 KiB.
static_assert(kv::kKeyBytesMax + kv::kPartBytes + (2 << 10) <= kPlainValueBytesMax);
// The stored result of a request has no items if it is large. It then takes at most 16 bytes for
// each operation. limits.txn_operations_max is at most 2^16.
static_assert(((1 << 16) + kv::kTxnNestedEntriesMax) * 16 + kv::kRequestResultBytesMax <=
              kPlainValueBytesMax);
// The reader of snapshots refuses larger pairs, and put_pairs() refuses longer keys.
static_assert(wire::kSnapshotPairBytesMax <= kPlainValueBytesMax &&
              wire::kSnapshotChunkBytes <= kPlainValueBytesMax);

// `meta` is the configuration. A member or admission has a name, an address and a few numbers.
static_assert(Membership::kMembersMax *
                      (Membership::kNameBytesMax + Membership::kAddressBytesMax + 64) +
                  Membership::kRemovedMax * sizeof(uint64_t) + 64 <=
              KVS_STATE_META_BYTES_MAX);

// Every entry fits a message between nodes, after the head of that message.
static_assert(wire::kMessageBytesMax - wire::kMessageHeadBytesMax <= kPlainEntryBytesMax);

}  // namespace
}  // namespace kvstore::node::runtime
