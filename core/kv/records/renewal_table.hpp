// What happens to each record of kTableSystem when a state becomes that of another cluster.
// A new kind of record needs a row here; a test fails without it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>

#include <kvstore/sdk/text/prefix.hpp>

#include "kv/auth/records.hpp"
#include "kv/mirror/event_log.hpp"
#include "kv/mirror/state.hpp"
#include "kv/records/alarms.hpp"
#include "kv/records/catalog_record.hpp"
#include "kv/records/lease_records.hpp"
#include "kv/records/namespace_records.hpp"
#include "kv/records/system_records.hpp"

namespace kvstore::kv {

enum class Fate : uint8_t {
  kKept,
  kRewritten,  // the procedure has code for it
  kDropped,
  kOwn,  // only in a base: the standby keeps its own record
};

struct SystemRecord {
  Bytes key;         // a prefix if it ends with '/'
  Fate in_restore;   // from a snapshot or a backup, and `keyspace recover`
  Fate in_recovery;  // `cluster recover`, which keeps the store
  Fate in_base;      // the first copy for a standby
  const char* name;  // for a salvage that has lost it

  bool is_prefix() const { return key.ends_with('/'); }
  bool covers(Bytes other) const { return is_prefix() ? other.starts_with(key) : other == key; }
  // The exclusive end of its keys.
  std::string end() const {
    return is_prefix() ? sdk::end_of_prefix(key) : std::string(key) + '\0';
  }
};

namespace renewal_table {

using enum Fate;

// clang-format off
inline constexpr SystemRecord kRows[] = {
    {kMachineKey,         kRewritten, kRewritten, kRewritten, "the revision"},
    {kFeatureKey,         kKept,      kKept,      kOwn,       "the feature level"},
    // A restore draws a new secret for tokens.  A recovery raises the revision of the rules.
    {auth::kPrefix,       kRewritten, kRewritten, kRewritten, "some users or roles"},
    // The leader fills it again, with the users of its own cluster.
    {auth::kDirectoryPrefix, kDropped, kDropped,  kOwn,       "the list of cluster users"},
    {kLeasePrefix,        kKept,      kKept,      kRewritten, "leases"},
    {kLeaseIndexPrefix,   kKept,      kKept,      kKept,      "the index of leases"},
    // The lost writes may include keep-alives.
    {kLeaseTimePrefix,    kDropped,   kDropped,   kDropped,   "the times of leases"},
    {kNamespacePrefix,    kKept,      kKept,      kRewritten, "the namespaces"},
    {kUploadPrefix,       kKept,      kKept,      kRewritten, "unfinished uploads"},
    {kRequestPrefix,      kKept,      kKept,      kRewritten, "the results for repeated requests"},
    {kDroppedRequestsKey, kKept,      kKept,      kRewritten, "the age of those results"},
    {kUserDroppedPrefix,  kKept,      kKept,      kRewritten, "the age of each user's results"},
    // The catalog lists replicas of the old cluster, and only the catalog can change a quota.
    {kCatalogKey,         kDropped,   kRewritten, kOwn,       "the list of keyspaces"},
    {kStoreUsageKey,      kDropped,   kKept,      kRewritten, "the quota"},
    // Alarms concern the old cluster.
    {kAlarmsKey,          kDropped,   kDropped,   kOwn,       "the alarms"},
    // The copy of a standby is a primary, with a new timeline, and no mirror follows it yet.
    {kMirrorKey,          kDropped,   kDropped,   kRewritten, "the role"},
    {kLineageKey,         kDropped,   kRewritten, kRewritten, "the lineage"},
    {kEventBoundsKey,     kDropped,   kDropped,   kRewritten, "the bounds of the events"},
    {kEventPrefix,        kDropped,   kDropped,   kDropped,   "the events for mirrors"},
};
// clang-format on

}  // namespace renewal_table

// Returns null if no row covers the key.
inline const SystemRecord* find_system_record(Bytes key) {
  const auto covers = [key](const SystemRecord& row) { return row.covers(key); };
  const SystemRecord* found = std::ranges::find_if(renewal_table::kRows, covers);
  return found != std::end(renewal_table::kRows) ? found : nullptr;
}

}  // namespace kvstore::kv
