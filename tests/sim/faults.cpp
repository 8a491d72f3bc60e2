#include "sim/faults.hpp"

#include <fmt/format.h>

namespace kvstore::sim {
namespace {

constexpr std::array<const char*, kFaultCount> kNames = {
    "partition",
    "one-way partition",
    "leader isolated",
    "its successor lost",
    "ring of majorities",
    "link broken",
    "slow link",
    "message dropped",
    "message duplicated",
    "message reordered",
    "lane full",
    "snapshot byte flipped",
    "power cut",
    "power cut of all",
    "write torn",
    "unsynced state lost",
    "log write error",
    "log read error",
    "state sync error",
    "disk stalled",
    "slow disk",
    "state stalled",
    "disk nearly full",
    "process crash",
    "crash of all",
    "restart",
    "process paused",
    "orderly shutdown",
    "crash in install",
    "crash while streaming",
    "upgrade",
    "wall clock jump",
    "clock drift",
    "voter added",
    "learner added",
    "learner promoted",
    "voter demoted",
    "member removed",
    "removal after a crash",
    "leadership transfer",
    "node replaced",
    "disk lost for good",
    "old copy of a disk",
    "cluster created",
    "all addresses changed",
    "election won",
    "snapshot installed",
    "state ahead of log",
    "write refused for space",
    "write refused for size",
    "states compared",
    "history compacted",
    "revision bumped",
    "old revision read",
    "watcher moved",
    "watcher's past compacted",
    "lease kept alive",
    "lease or TTL ended",
    "request replayed",
    "request sent again",
    "request too old",
    "attack on a lease",
    "leader away and back",
    "quota set",
    "quota reached",
    "alarm raised",
    "read under a lease",
    "stale read",
    "refused as too stale",
    "revision awaited",
    "range too large",
    "rules changed",
    "rules changed, disk full",
    "refused at apply",
    "change seen by a user",
    "watch revoked",
    "keyspace created",
    "keyspace deleted",
    "replicas moved",
    "power cut in hosting",
    "power cut in the journal",
    "feed applied",
    "base installed",
    "crash around a base",
    "planned switch",
    "failover",
    "site restored",
    "rejoin",
    "replica damaged",
    "values damaged",
    "value lost everywhere",
    "replica differs",
    "no majority agrees",
    "keyspace recovered",
    "cluster recovered",
};

}  // namespace

const char* fault_name(Fault fault) {
  return kNames[static_cast<size_t>(fault)];
}

void Coverage::add(const Coverage& other) {
  for (size_t i = 0; i < kFaultCount; ++i) counts_[i] += other.counts_[i];
}

std::string Coverage::table() const {
  std::string text;
  std::string never;
  for (size_t i = 0; i < kFaultCount; ++i) {
    text += fmt::format("  {:<24}{:>12}{}", kNames[i], counts_[i], i % 2 == 0 ? "    " : "\n");
    if (counts_[i] == 0) never += fmt::format("{}{}", never.empty() ? "" : ", ", kNames[i]);
  }
  if (kFaultCount % 2 == 1) text += "\n";
  if (!never.empty()) text += "  never: " + never + "\n";
  return text;
}

}  // namespace kvstore::sim
