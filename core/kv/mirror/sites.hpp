// Decides what the commands of a mirror do with two whole clusters.  README.md has the reasons.
//
// The functions change nothing.  pairing.hpp decides about each pair of keyspaces.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "kv/mirror/pairing.hpp"

namespace kvstore::kv {

// A keyspace other than `default`.
struct SiteKeyspace {
  std::string name;
  std::string cluster_id = {};
  std::string origin = {};                // the same in all its copies
  std::string settings = {};              // those that are copied; only compared here
  std::optional<MirrorSide> status = {};  // empty: it was not read, or does not respond
};

// A cluster as a mirror sees it.
struct Site {
  MirrorSide home = {};  // `default`
  uint64_t catalog_version = 0;
  std::vector<SiteKeyspace> keyspaces = {};
  std::vector<uint32_t> deletions = {};  // the marks of the latest ones

  // These return null if there is no such keyspace.
  const SiteKeyspace* find(Bytes name) const;
  const SiteKeyspace* partner_of(const SiteKeyspace& other) const;
};

// Identifies a deleted keyspace.
uint32_t deletion_mark(Bytes name, Bytes cluster_id);

// Returns true if one mirror may cover all keyspaces of these clusters.
bool can_be_whole(const MirrorSide& source, const MirrorSide& target);
// Returns true if the keyspaces of `first` are copied to `second`.  A former primary stays the
// source until it follows, because the other may lack a keyspace.
bool is_source_of(const MirrorSide& first, const MirrorSide& second);
// Returns true if the standby should have the keyspaces of the source now.
bool copies_catalog(const MirrorSide& source, const MirrorSide& standby);

struct CatalogPlan {
  Strings deleted = {};
  std::vector<const SiteKeyspace*> put = {};  // of the source: to create, update or adopt
  Strings own = {};  // they stay, because the standby may have the only copy of their writes
};
// Needs the status of each keyspace of the standby that has no partner.  With `force`, it also
// needs those of their namesakes, and replaces the copies that these are ahead of.
CatalogPlan plan_catalog(const Site& source, const Site& standby, bool force);

// One keyspace in a switch.
struct SwitchPair {
  const MirrorSide& from;
  const MirrorSide& to;
};

// The steps that are due together.  They may be taken in any order, or only in part.
struct SwitchStage {
  enum class Action : uint8_t {
    kDemote,
    kDrain,       // copy the last writes
    kAwaitUsers,  // until the standby has the cluster users of its own `default`
    kPromote,
    kReverse,
  };
  Action action;
  std::vector<size_t> pairs;
};
// The first pair is `default`, or the only one.  Returns nullopt once the switch is complete.
std::optional<SwitchStage> next_switch_stage(std::span<const SwitchPair> pairs);
// Returns the step for kPromote.  `catalog_version` is that of the standby when it was paired.
PromoteStep switch_promotion(const SwitchPair& pair, uint64_t catalog_version);

// Follows a name in MirrorReport::missing if the standby has another keyspace of that name.
inline constexpr Bytes kNamesakeMark = " (another has its name)";
// Returns the keyspaces that its mirror has last reported as missing, and that it still lacks.
Strings absent_keyspaces(const Site& site);
// Returns the keyspaces without which the cluster would take over: those that it lacks, that are
// incomplete, or that have no status.
Strings unready_keyspaces(const Site& site, Promotion promotion);

// Returns true if no keyspace may accept writes beside this `default`.
inline bool stops_all_keyspaces(const MirrorSide& home) {
  return home.is_whole && home.role == MirrorRole::kFenced;
}
// Returns the step that stops a keyspace of that cluster, which must be a primary.
DemoteStep site_fence_step(const Site& successor, const Site& former, const SiteKeyspace& keyspace);

// Returns the keyspace of `primary` that a rejoin compares this one with.  If there is none, the
// rejoin saves it as a whole, and deletes it.  Needs the statuses of both.
const SiteKeyspace* rejoin_partner(const Site& primary, const SiteKeyspace& keyspace);
// Returns true if the keyspace still waits for its first data.
bool is_empty_copy(const MirrorSide& keyspace);

}  // namespace kvstore::kv
