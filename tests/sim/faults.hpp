// The kinds of faults that a run can inject, and their counts.
#pragma once

#include <array>
#include <cstdint>
#include <string>

namespace kvstore::sim {

enum class Fault : uint8_t {
  // network
  kPartition,
  kOneWayPartition,
  kIsolateLeader,
  kSuccessorLost,
  kMajorityRing,
  kBreakLink,
  kSlowLink,
  kMessageDropped,
  kMessageDuplicated,
  kMessageReordered,
  kLaneFull,
  kSnapshotFlipped,
  // disk
  kPowerCut,
  kPowerCutAll,
  kTornWrite,
  kStateLost,
  kWriteError,
  kReadError,
  kSyncError,
  kStall,
  kSlowDisk,
  kStateStall,
  kDiskNearlyFull,
  // process
  kCrash,
  kCrashAll,
  kRestart,
  kPause,
  kShutdown,
  kCrashInInstall,
  kCrashInStream,
  kUpgrade,
  // clock
  kWallJump,
  kDrift,
  // membership
  kAddVoter,
  kAddLearner,
  kPromote,
  kDemote,
  kRemove,
  kRemoveAfterCrash,
  kTransfer,
  kReplace,
  kDiskLost,
  kDiskReverted,
  kClusterCreated,
  kAddressesChanged,
  // consequences that runs should cover
  kElection,
  kSnapshotInstalled,
  kStateAheadOfLog,
  kRefusedForSpace,
  kRefusedForSize,
  kStatesCompared,
  kHistoryCompacted,
  kRevisionBumped,
  kOldRevisionRead,
  kWatchMoved,
  kWatchCompacted,
  kLeaseKept,
  kLeaseEnded,
  kRequestReplayed,
  kRequestSentAgain,
  kRequestTooOld,
  kLeaseAttack,
  kRoundTrip,
  kQuotaSet,
  kQuotaReached,
  kAlarmRaised,
  kLeaseRead,
  kStaleRead,
  kTooStale,
  kRevisionAwaited,
  kTooManyVisits,
  // only in revocation runs
  kRulesChanged,
  kRulesChangedWhenFull,
  kRefusedAtApply,
  kChangeWatched,
  kWatchRevoked,
  // only in runs with keyspaces
  kKeyspaceCreated,
  kKeyspaceDeleted,
  kReplicaMoved,
  kPowerCutInHosting,
  kPowerCutInJournal,
  // only in runs with a standby
  kFeedApplied,
  kBaseInstalled,
  kCrashAtBase,
  kSwitch,
  kFailover,
  kSiteRestored,
  kRejoin,
  // only in runs with repairs
  kReplicaDamaged,
  kValuesDamaged,
  kValueLostEverywhere,
  kReplicaDiffers,
  kNoMajorityAgrees,
  kKeyspaceRecovered,
  kClusterRecovered,
  kCount,
};
inline constexpr size_t kFaultCount = static_cast<size_t>(Fault::kCount);

const char* fault_name(Fault fault);

class Coverage {
 public:
  void count(Fault fault, uint64_t times = 1) { counts_[static_cast<size_t>(fault)] += times; }
  uint64_t of(Fault fault) const { return counts_[static_cast<size_t>(fault)]; }
  void add(const Coverage& other);
  // Returns a table of the counts, and a line that lists the faults that never occurred.
  std::string table() const;

 private:
  std::array<uint64_t, kFaultCount> counts_{};
};

}  // namespace kvstore::sim
