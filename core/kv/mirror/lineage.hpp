// The lineage of a store: the primaries that wrote its history, like PostgreSQL's timeline history.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "base/status.hpp"

namespace kvstore::kv {

// The time during which one store was the primary.
struct Timeline {
  // Ordered by the distance from the previous timeline.  kNone: it is the first, or unknown.
  enum class Cause : uint8_t { kNone, kSwitch, kFailover, kDetach, kRestore };

  // These three identify it.  Only the time differs if a store repeats an epoch from old disks.
  std::string cluster_id = {};
  uint64_t epoch = 0;
  uint64_t time_ms = 0;  // Unix time; 0: unknown

  Cause cause = Cause::kNone;
  uint64_t parent_revision = 0;  // the last one that it has from the earlier timelines
  uint64_t revision = 0;         // at which it began

  bool operator==(const Timeline&) const = default;
  static void fields(auto& self, const auto& visit) {
    visit("cluster_id", self.cluster_id);
    visit("epoch", self.epoch);
    visit("time_ms", self.time_ms);
    visit("cause", self.cause);
    visit("parent_revision", self.parent_revision);
    visit("revision", self.revision);
  }
};
constexpr std::array<const char*, 5> names_of(Timeline::Cause) {
  return {"none", "switch", "failover", "detach", "restore"};
}

// The oldest timeline is first.  Still older ones may be unknown.
using Lineage = std::vector<Timeline>;
// A status has two lineages, and older clients accept at most 1,024 elements in it.
inline constexpr size_t kTimelinesMax = 60;

// Drops the oldest timeline if the lineage is full.
void append_timeline(Timeline timeline, Lineage* lineage);
Status check_lineage(const Lineage& lineage);

// Returns the lineage of a copy of prefixes.  It shares no timeline with its source, for which it
// cannot stand in.
Lineage lineage_of_part(Lineage source, const std::string& cluster_id);
// Returns false if the history of `source` is known to lack that of `copy` up to `revision`.
bool may_include(const Lineage& source, const Lineage& copy, uint64_t revision);
// Returns true if a cluster occurs in both.
bool share_a_cluster(const Lineage& first, const Lineage& second);

// The timelines of a lineage after a fork.
using Branch = std::span<const Timeline>;
// Returns the highest cause.
Timeline::Cause distance_of(Branch branch);

// The point at which two lineages part.  It borrows from them.
struct Fork {
  bool is_known = false;  // they have a timeline in common
  Branch first = {}, second = {};
  uint64_t revision = 0;  // the histories are equal up to here; UINT64_MAX if neither has a branch
};
Fork find_fork(const Lineage& first, const Lineage& second);

}  // namespace kvstore::kv
