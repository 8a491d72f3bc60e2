// The state machine's data model: items, transactions and their results, as plain values.
#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/bytes.hpp"
#include "base/status.hpp"
#include "kv/auth/commands.hpp"

namespace kvstore::kv {

// The tables of the store.
inline constexpr uint32_t kTableUser = 0;    // key -> Record
inline constexpr uint32_t kTableSystem = 1;  // the machine's own data
inline constexpr uint32_t kTableParts =
    2;  // be64(upload id) + be32(part) -> bytes of a large value
inline constexpr uint32_t kTableDeletions = 3;  // deleted key -> position of the change
inline constexpr uint32_t kTableChanges = 4;    // position -> changed key and its previous version
inline constexpr uint32_t kTableCount = 5;

// The position of a change: its revision and its number within that revision.  Numbers may have
// gaps.
struct ChangePosition {
  uint64_t revision = 0;
  uint32_t number = 0;
  auto operator<=>(const ChangePosition&) const = default;
};

// The feature level of an empty state.  Lower levels used other formats and are unsupported.
inline constexpr uint32_t kFeatureLevelMin = 3;
// The level of the previous release, which every member must support.  A leader raises an older
// state to it before any other command, so lower levels matter only to stored data and old entries.
inline constexpr uint32_t kFeatureLevelFloor = 19;
// The highest feature level that this build supports.
inline constexpr uint32_t kFeatureLevelMax = 20;
// The feature level that added what etcd's API needs.  README.md lists the changes.
inline constexpr uint32_t kEtcdLevel = 5;
// The feature level from which each change records its Origin.
inline constexpr uint32_t kOriginLevel = 7;
// The feature level from which each user has a share of the leases and of the stored results.
inline constexpr uint32_t kSharesLevel = 8;
// The feature level that excludes the releases that cannot read the value files of storage-leveldb.
inline constexpr uint32_t kValueFilesLevel = 9;
// The feature level that adds keyspaces.
inline constexpr uint32_t kKeyspacesLevel = 10;
// The feature level that adds standbys, and the events that their feed needs.
inline constexpr uint32_t kMirrorLevel = 11;
// Each version of a key has its origin, which thus outlives a compaction.
inline constexpr uint32_t kVersionOriginLevel = 12;
// The feature level that adds shared leases.
inline constexpr uint32_t kSharedLeasesLevel = 13;
// The feature level from which etcd's comparisons of ranges have their own, higher limits.
inline constexpr uint32_t kWideComparesLevel = 14;
// The feature level from which a store keeps its lineage through changes of its role.
inline constexpr uint32_t kLineageLevel = 15;
// The feature level from which replicas are verified in parts, and repaired automatically.
inline constexpr uint32_t kRepairLevel = 17;
// The feature level from which a new password revokes the service keys that its user made.
inline constexpr uint32_t kRevocationLevel = 20;
// The feature level from which a keyspace remembers how many replicas it should have.
inline constexpr uint32_t kWantedReplicasLevel = 20;
// The feature level from which a damaged member takes what it cannot read from the others.
inline constexpr uint32_t kMendLevel = 20;
// The feature level that adds cluster users, and tokens of outside issuers.
inline constexpr uint32_t kIdentityLevel = 20;
// The feature level that adds standbys of a whole cluster.
inline constexpr uint32_t kWholeStandbyLevel = 20;

// The time and the author of a change.  It is only information: no outcome may depend on it.
struct Origin {
  uint64_t time_ms = 0;  // Unix time on the leader; may decrease between revisions; 0: unknown
  uint64_t user = 0;     // auth::Caller::user; 0: none
  bool expired = false;  // the leader ended the key's lease or TTL
  bool operator==(const Origin&) const = default;
};

// The largest value stored in one piece and the size of a large value's parts (the last may be
// smaller).
inline constexpr uint64_t kPartBytes = 1 << 20;

// The longest key the state machine accepts; the configured limit is lower.
inline constexpr uint64_t kKeyBytesMax = 64 << 10;
// Maximum number of open uploads.  Starting another fails with BUSY.
inline constexpr uint64_t kOpenUploadsMax = 4096;

// Maximum keys that a transaction changes, and maximum bytes that its range deletes move into the
// history.  Exceeding either is INVALID.  Use Op::limit to delete a range in steps.
inline constexpr uint64_t kTxnChangesMax = 10'000;
inline constexpr uint64_t kTxnHistoryBytesMax = 64 << 20;
// Maximum keys that a transaction visits in ranges, whether returned or not, including comparisons
// and counts.  Exceeding it is INVALID.  Read larger ranges outside a transaction.
inline constexpr uint64_t kTxnVisitsMax = 100'000;
// Maximum levels of transactions inside the outermost one, and the maximum total of their
// comparisons and operations.
inline constexpr uint32_t kTxnDepthMax = 128;
inline constexpr uint64_t kTxnNestedEntriesMax = 8'192;
// Maximum number of changes that one Compact removes.
inline constexpr uint64_t kCompactChangesMax = 10'000;

// Maximum total of leases and keys with a TTL.  Adding another fails with BUSY.
inline constexpr uint64_t kLeasesMax = 250'000;
// Lease ids are in 1..kLeaseIdMax.
inline constexpr uint64_t kLeaseIdMax = (uint64_t{1} << 63) - 1;
// The highest id that the server chooses.  Every JSON parser represents it exactly.  Higher ids
// need kEtcdLevel.
inline constexpr uint64_t kChosenLeaseIdMax = (uint64_t{1} << 53) - 1;
inline constexpr uint64_t kTtlMsMin = 100;
inline constexpr uint64_t kTtlMsMax = uint64_t{365} * 24 * 60 * 60 * 1000;
// From kEtcdLevel, a lease may have a longer TTL than a single key.
inline constexpr uint64_t kLeaseTtlMsMax = 9'000'000'000'000;
// Limits for one LeaseEnd: leases listed, keys removed and bytes removed.
inline constexpr uint64_t kLeaseEndMax = 256;
inline constexpr uint64_t kLeaseEndKeysMax = kTxnChangesMax;
inline constexpr uint64_t kOldLeaseEndKeysMax = 1'000;  // below kEtcdLevel
inline constexpr uint64_t kLeaseEndBytesMax = 8 << 20;

struct Range {
  enum class Kind : uint8_t { kKey = 0, kUntil = 1, kPrefix = 2, kFrom = 3, kAll = 4 };
  Kind kind = Kind::kKey;
  std::string key;
  std::string end;  // exclusive, for kUntil
  bool operator==(const Range&) const = default;
};

struct Item {
  std::string key;
  std::string value;  // empty for keys-only and for values stored in parts
  uint64_t create_revision = 0;
  uint64_t mod_revision = 0;
  uint64_t version = 0;
  uint64_t lease = 0;        // 0: none
  uint64_t value_bytes = 0;  // full size
  uint64_t ttl_ms = 0;       // the key's TTL, if it has no lease; 0: none
  bool operator==(const Item&) const = default;
};

struct Compare {
  enum class Target : uint8_t {
    kValue = 1,
    kModRevision = 2,
    kCreateRevision = 3,
    kVersion = 4,
    kLease = 5
  };
  enum class Op : uint8_t { kEq = 1, kNe = 2, kLt = 3, kGt = 4 };
  Target target = Target::kVersion;
  Op op = Op::kEq;
  // Every key of the range must satisfy the compare; an absent single key counts as version 0,
  // revision 0 and, for kValue, as unequal to and neither less nor greater than any value.
  Range range;
  std::string value;
  uint64_t number = 0;
  // An empty range counts as an absent key, and kValue never holds for an absent key.
  bool absent_as_zero = false;
  bool operator==(const Compare&) const = default;
};

inline constexpr uint32_t kOpPrev = 1u << 0;       // deliver the previous items
inline constexpr uint32_t kOpKeysOnly = 1u << 1;   // items without values
inline constexpr uint32_t kOpCountOnly = 1u << 2;  // only the count
inline constexpr uint32_t kOpReverse = 1u << 3;
inline constexpr uint32_t kOpTotal = 1u << 17;      // count the keys beyond the limit too
inline constexpr uint32_t kOpKeepValue = 1u << 18;  // the key must exist
inline constexpr uint32_t kOpKeepLease = 1u << 19;  // the key must exist; a TTL keeps running

struct Txn;

struct Op {
  enum class Kind : uint8_t { kPut = 1, kDelete = 2, kGet = 3, kTxn = 4 };
  Kind kind = Kind::kPut;
  uint32_t flags = 0;
  Range range;  // kPut: a single key
  std::string value;
  uint64_t upload_id = 0;  // not 0: the value is this complete upload of upload_bytes bytes
  uint64_t upload_bytes = 0;
  // The maximum number of items for kGet, or of keys to delete from the start of the range for
  // kDelete.  If 0, only kResultBytesMax and kTxnVisitsMax (kGet) or kTxnChangesMax (kDelete)
  // apply.
  uint64_t limit = 0;
  // kPut: the key expires with this lease or after this time.  Set at most one.  A put with neither
  // detaches the key from its lease and clears its TTL.
  uint64_t lease = 0;
  uint64_t ttl_ms = 0;  // kTtlMsMin..kTtlMsMax
  // kTxn: exactly one transaction, without a request id; the other fields are unused.
  std::vector<Txn> nested;
  bool operator==(const Op&) const = default;
};

// The properties of a kind of operation.  CONTRIBUTING.md explains how to add one.
struct OpTraits {
  const char* name;           // in the audit log
  bool writes = false;        // may change keys
  uint32_t flags = 0;         // the flags that it accepts
  bool stores_value = false;  // takes one key, a value and a lease or TTL; needs disk space
  uint32_t level = kFeatureLevelFloor;  // the feature level that it needs
};
// In the order of Op::Kind.
inline constexpr OpTraits kOpTraits[] = {
    {.name = "put",
     .writes = true,
     .flags = kOpPrev | kOpKeysOnly | kOpKeepValue | kOpKeepLease,
     .stores_value = true},
    {.name = "delete", .writes = true, .flags = kOpPrev | kOpKeysOnly},
    {.name = "get", .flags = kOpKeysOnly | kOpCountOnly | kOpReverse | kOpTotal},
    {.name = "txn"},
};
inline constexpr uint8_t kOpKindMax = std::size(kOpTraits);

constexpr const OpTraits& traits_of(Op::Kind kind) {
  return kOpTraits[static_cast<size_t>(kind) - 1];
}

// Maximum bytes of items that a transaction returns.  Beyond that it fails without effect.
inline constexpr uint64_t kResultBytesMax = 4 << 20;

// 128 bits of XXH3 (fingerprint.hpp).
struct Fingerprint {
  uint64_t low = 0;
  uint64_t high = 0;
  bool operator==(const Fingerprint&) const = default;
};

inline constexpr uint64_t kRequestIdBytesMax = 128;
inline constexpr uint64_t kPrincipalBytesMax = 256;
// Maximum encoded size of a result stored for deduplication; see requests.hpp.
inline constexpr uint64_t kRequestResultBytesMax = 4 << 10;

// Identifies a transaction across retries.  Each (principal, id) pair takes effect once.
struct RequestId {
  std::string principal;    // at most kPrincipalBytesMax; empty: anonymous
  std::string id;           // 1..kRequestIdBytesMax
  Fingerprint fingerprint;  // detects reuse of the id for a different request
  // The newest revision that the sender knew before its first attempt; 0: not known.  Distinguishes
  // a new request from one whose record was dropped.
  uint64_t revision = 0;
  bool operator==(const RequestId&) const = default;
};

// Retention of stored results.  It affects the replicated state and must be equal on all nodes, so
// only tests change it.
struct RequestLimits {
  uint64_t records_max = 100'000;               // at least 2
  uint64_t keep_ms = uint64_t{24} * 3'600'000;  // measured in log time
};

// Atomically runs then_ops if every comparison holds, and else_ops otherwise, at one revision.
struct Txn {
  std::vector<Compare> compares;
  std::vector<Op> then_ops;
  std::vector<Op> else_ops;
  std::optional<RequestId> request = std::nullopt;
  bool operator==(const Txn&) const = default;
};

// One part of a large value, numbered from 0, each kPartBytes long except the last.  A duplicate
// part is harmless; a gap is refused.
struct UploadPart {
  uint64_t upload_id = 0;
  uint32_t part = 0;
  std::string bytes;
  bool operator==(const UploadPart&) const = default;
};

// Removes an upload that no transaction will use.
struct UploadAbort {
  uint64_t upload_id = 0;
  bool operator==(const UploadAbort&) const = default;
};

// Removes every unused upload whose last part is older than this, in log time.
struct SweepUploads {
  uint64_t idle_before_ms = 0;
  bool operator==(const SweepUploads&) const = default;
};

// Changes nothing: marks a log position at which every node hashes its state (state_hash.hpp).
struct Checkpoint {
  // Unless this is 0, the nodes hash only a part of approximately this size, which begins at `key`
  // in `table`.  That requires kRepairLevel.
  uint64_t part_bytes = 0;
  uint32_t table = 0;
  std::string key = {};
  // Unless this is 0, nothing is hashed.  The nodes keep a view under this number instead, from
  // which a damaged one mends its state.  That requires kMendLevel.
  uint64_t mend_token = 0;
  // Only with a token.  No node can read what the entry at this index needs, so it has no effect.
  uint64_t void_index = 0;
  bool operator==(const Checkpoint&) const = default;
};

// Discards the history before `revision`.  To bound the time per entry, removes at most changes_max
// changes (1..kCompactChangesMax).
// A future revision is INVALID.  A revision that is already compacted only continues the removal.
// The result has two operations:
// - kDelete: `count` changes were removed, and `more` means that the command must be repeated.
// - kGet: `count` is the compacted revision before the command.
struct Compact {
  uint64_t revision = 0;
  uint64_t changes_max = 0;
  // Keep the changes of `revision` itself, so that a watch can start there.  Needs kEtcdLevel.
  bool watchable = false;
  bool operator==(const Compact&) const = default;
};

// Creates a lease that keys can be attached to.  CONFLICT when the id is taken, BUSY beyond
// kLeasesMax, INVALID for an id or ttl out of range.
struct LeaseGrant {
  uint64_t id = 0;
  uint64_t ttl_ms = 0;
  bool shared = false;  // see LeaseRecord; needs kSharedLeasesLevel
  bool operator==(const LeaseGrant&) const = default;
};

// A lease listed in a LeaseEnd.  The generation distinguishes it from a later lease with the same
// id.  Generation 0 matches any.
struct LeaseRef {
  uint64_t id = 0;
  uint64_t generation = 0;
  bool operator==(const LeaseRef&) const = default;
};

// Ends 1..kLeaseEndMax revoked or expired leases and deletes their keys in one revision.
// Deletes at most kLeaseEndKeysMax keys and approximately kLeaseEndBytesMax bytes.  If keys remain,
// the result's only operation has `more` set, and the command must be repeated.  A lease with
// remaining keys accepts no new ones.  Missing leases are skipped; NOT_FOUND if all are missing.
struct LeaseEnd {
  std::vector<LeaseRef> leases;
  // Returns true if the leader ends the leases automatically.  A revocation names no generation.
  bool is_expiry() const {
    return std::ranges::none_of(leases, [](const LeaseRef& l) { return l.generation == 0; });
  }
  bool operator==(const LeaseEnd&) const = default;
};

// Advances the lease time, which is the time that all leaders together have counted.  Records that
// the TTLs of `leases` began then at the latest.  CONFLICT unless it is in an entry of `term`.
struct LeaseCheckpoint {
  uint64_t term = 0;
  uint64_t time_ms = 0;
  std::vector<LeaseRef> leases;  // missing ones are skipped
  bool operator==(const LeaseCheckpoint&) const = default;
};

// A lease or per-key TTL that was created, changed or removed.
struct LeaseChange {
  uint64_t id = 0;
  uint64_t generation = 0;
  uint64_t ttl_ms = 0;  // 0: removed
  bool ending = false;  // keys remain, so LeaseEnd must be repeated
  uint64_t owner = 0;   // the user who granted it; 0: none
  bool shared = false;
  uint64_t start_ms = 0;  // the lease time at which its TTL began; 0: not recorded
  bool operator==(const LeaseChange&) const = default;
};

// Raises the feature level of the cluster for all later commands.  A level that is not above the
// current one changes nothing.  A node that does not support the level stops.
// At kEtcdLevel, a store that was never written to gets revision 1.
struct RaiseLevel {
  uint32_t level = 0;
  bool operator==(const RaiseLevel&) const = default;
};

// Raises the store's revision to this one, and compacts everything before it.  A watch or read that
// refers to an older revision then fails as COMPACTED.  Use it when a state replaces one with a
// higher revision, so that no revision refers to two different states.  INVALID below the store's
// revision and above kBumpRevisionMax.
struct BumpRevision {
  uint64_t revision = 0;
  bool operator==(const BumpRevision&) const = default;
};
// Leaves an equal number of revisions for later writes; see private_lease_id().
inline constexpr uint64_t kBumpRevisionMax = uint64_t{1} << 46;
inline constexpr uint64_t kRevisionMax = 2 * kBumpRevisionMax - 1;
// Larger than the number of revisions that a cluster creates between its last copy and its loss.
// Clients may have seen those revisions, so its successor must not reuse them.
inline constexpr uint64_t kRevisionGap = 1'000'000'000;

// Maximum number of namespaces, and the longest prefix of one.
inline constexpr uint64_t kNamespacesMax = 1'000;
inline constexpr uint64_t kNamespacePrefixBytesMax = 256;
// A new namespace counts its existing keys, which delays all writes.  These limit the keys and the
// bytes that it reads.  The parts of large values are not read.
inline constexpr uint64_t kNamespaceScanKeysMax = 100'000;
inline constexpr uint64_t kNamespaceScanBytesMax = 256 << 20;

// Creates a namespace, replaces its quota, or removes it.  CONFLICT if a new one
// would overlap another or exceed a limit above.  Unless it removes, the result has three
// operations.  Their counts are: 1 if the namespace is new, its keys, and its bytes.
struct NamespaceChange {
  std::string prefix;
  bool remove = false;
  uint64_t keys_max = 0;   // 0: no limit
  uint64_t bytes_max = 0;  // 0: no limit
  bool operator==(const NamespaceChange&) const = default;
};

inline constexpr uint64_t kCatalogBytesMax = 1'000'000;

// Replaces the catalog of keyspaces.  Needs kKeyspacesLevel.  CONFLICT unless the catalog, the
// access rules and the role are still those from which the leader made it.
struct CatalogChange {
  uint64_t base_version = 0;
  uint64_t stamp = 0;   // from catalog_stamp()
  std::string content;  // at most kCatalogBytesMax
  bool operator==(const CatalogChange&) const = default;
};

// Sets the quota of the whole store, whose usage is counted from the first such command on.  Needs
// kKeyspacesLevel.  It has no effect unless `version` is above that of the earlier ones.
struct StoreQuota {
  uint64_t version = 0;
  uint64_t keys_max = 0;     // 0: no limit
  uint64_t bytes_max = 0;    // 0: no limit
  bool stays_empty = false;  // an empty store accepts no key
  bool operator==(const StoreQuota&) const = default;
};

// A step of a mirror (mirror/steps.hpp).  Needs kMirrorLevel.
struct MirrorCommand {
  std::string step;            // encoded
  std::string session_secret;  // random, in case the step brings the store's first access rules
  bool operator==(const MirrorCommand&) const = default;
};

struct Alarm {
  enum class Kind : uint8_t { kNoSpace = 1, kCorrupt = 2 };
  Kind kind = Kind::kNoSpace;
  uint64_t member = 0;  // only a label: an alarm affects the whole store
  bool is_known() const { return kind == Kind::kNoSpace || kind == Kind::kCorrupt; }
  auto operator<=>(const Alarm&) const = default;
};

// Raises or clears an alarm (records/alarms.hpp).  The result has `succeeded`
// set if that is a change.
struct AlarmChange {
  Alarm alarm;
  bool is_active = false;
  bool operator==(const AlarmChange&) const = default;
};

using Command =
    std::variant<Txn, UploadPart, UploadAbort, SweepUploads, Checkpoint, Compact, LeaseGrant,
                 LeaseEnd, RaiseLevel, BumpRevision, auth::Change, NamespaceChange, CatalogChange,
                 StoreQuota, MirrorCommand, AlarmChange, LeaseCheckpoint, auth::DirectoryChange>;

struct OpResult {
  Op::Kind kind = Op::Kind::kPut;
  uint32_t flags = 0;       // copied from the operation
  std::vector<Item> items;  // read, or previous with kOpPrev
  uint64_t count = 0;       // keys matched, deleted or put; kTxn: 1 if then_ops ran
  bool more = false;        // truncated by the limit
  bool operator==(const OpResult&) const = default;
};

// The outcome of a command.  Any code other than kOk means that it had no effect.
struct CommandResult {
  Code code = Code::kOk;
  Reason reason = Reason::kNone;
  std::string message;
  uint64_t revision = 0;      // the store's revision after this command
  bool succeeded = false;     // txn: the then-branch ran
  bool replayed = false;      // the result and its revision are from an earlier execution
  bool shortened = false;     // replayed without values or items, which were too large to store
  std::vector<OpResult> ops;  // the result of a kTxn is followed by those of its branch

  void set_status(const Status& status) {
    code = status.code();
    reason = status.reason();
    message = status.message();
  }
  bool operator==(const CommandResult&) const = default;
};

}  // namespace kvstore::kv
