#include "kv/mirror/roles.hpp"

#include <algorithm>

#include <fmt/format.h>

namespace kvstore::kv {
namespace {

// Sites that cannot reach each other must not choose the same revisions.  Restores use the first
// few gaps, and each failover a random point beyond them.  That allows approximately 1,500 of them.
constexpr uint64_t kRestoreGaps = 10;
constexpr uint64_t kFailoverSpread = uint64_t{1} << 36;

Status check_texts(const Strings& texts, uint64_t count_max, const char* what) {
  const auto fits = [](Bytes text) { return !text.empty() && text.size() <= kMirrorTextBytesMax; };
  if (texts.size() > count_max)
    return invalid(fmt::format("{}: there can be at most {}", what, count_max));
  if (std::ranges::all_of(texts, fits)) return Status();
  return invalid(fmt::format("{} must have 1 to {} bytes", what, kMirrorTextBytesMax));
}

Status check_peer(const MirrorPeer& peer, const Lineage& lineage) {
  for (Status s :
       {check_texts({peer.id, peer.address}, 2, "the peer's id and address"),
        check_texts(peer.upstream, kMirrorChainMax, "upstream clusters"),
        check_texts(peer.prefixes, kMirrorPrefixesMax, "prefixes"), check_lineage(lineage)}) {
    if (!s.ok()) return s;
  }
  if (peer.own_rules || peer.prefixes.empty()) return Status();
  return invalid("a copy of prefixes must have its own access rules");
}

Status wrong_role(const MirrorState& state, const char* action) {
  return {Code::kConflict, fmt::format("cannot {}: the role of this cluster is '{}'", action,
                                       names_of(state.role)[static_cast<size_t>(state.role)])};
}

// The lag counts from here until a mirror reports.
MirrorState with_role(MirrorState state, MirrorRole role, const RoleContext& store) {
  state.role = role;
  state.version++;
  state.report = {};
  state.report_time_ms = store.unix_time_ms;
  if (role != MirrorRole::kPrimary) state.promotion = Promotion::kNone;
  return state;
}

// Returns true if a new source has every revision of this store.
bool is_included(const MirrorState& state, const FollowStep& step, const RoleContext& store) {
  const Fork fork = find_fork(state.lineage, step.lineage);
  return fork.is_known && step.peer.prefixes.empty() &&
         store.head.revision <= std::min(fork.revision, step.position.revision);
}

// Returns true if the store would lose nothing that anyone has put there.
bool is_unused(const MirrorState& state, const FollowStep& step, const RoleContext& store) {
  const bool was_target = state.follows() && store.feature_level >= kWholeStandbyLevel;
  // The first step of an unfinished copy has already given up the rules.
  const bool has_rules = store.has_rules && (state.role != MirrorRole::kCopying ||
                                             state.has_data_of_peer() || state.peer.own_rules);
  return (state.is_primary() || was_target) && !store.has_data &&
         (!has_rules || step.peer.own_rules);
}

// Returns true if the step only selects less or more of the revision that the standby has.
bool changes_only_scope(const MirrorState& state, const FollowStep& step,
                        const RoleContext& store) {
  return store.feature_level >= kWholeStandbyLevel && state.follows() &&
         step.peer.id == state.peer.id &&
         (step.peer.prefixes != state.peer.prefixes || (state.is_whole && !step.is_whole)) &&
         step.position.revision == store.head.revision && !state.report.has_diverged &&
         may_include(step.lineage, state.peer_lineage, store.head.revision);
}

Result<uint64_t> revision_of_failover(const MirrorState& state, const PromoteStep& step,
                                      const RoleContext& store, uint64_t steps) {
  uint64_t known =
      std::max({store.head.revision, state.report.source_revision, step.above_revision});
  for (const Timeline& timeline : state.peer_lineage) known = std::max(known, timeline.revision);
  if (known > kBumpRevisionMax - steps * kRevisionGap)
    return invalid(fmt::format("revision {} is too high to be raised", known));
  const uint64_t lowest = known + steps * kRevisionGap;
  if (!store.keeps_lineage()) return lowest;
  const uint64_t offset = kRestoreGaps * kRevisionGap + store.inputs.random % kFailoverSpread;
  return lowest + offset % ((kBumpRevisionMax - lowest) / 2 + 1);
}

}  // namespace

Status mirror_changed() {
  return {Code::kConflict, "the role or the position of this cluster has changed meanwhile",
          Reason::kMirrorChanged};
}

bool can_follow(const MirrorState& standby, const Lineage& source) {
  // A copy of prefixes also counts the revisions of other keys, so its mirror decides.
  const uint64_t revision = standby.peer.prefixes.empty() ? standby.position.revision : 0;
  return !standby.has_data_of_peer() || may_include(source, standby.peer_lineage, revision);
}

Status check_replaceable(uint64_t own_revision, uint64_t source_revision) {
  if (source_revision > own_revision || (own_revision == 1 && source_revision == 1))
    return Status();
  return {Code::kConflict,
          fmt::format("the target is at revision {}, and cannot go back to the source's revision "
                      "{}: check the direction, or use a new cluster or keyspace",
                      own_revision, source_revision)};
}

Result<MirrorState> after_step(MirrorState state, const FollowStep& step,
                               const RoleContext& store) {
  using enum MirrorRole;
  if (Status s = check_peer(step.peer, step.lineage); !s.ok()) return s;
  const bool is_same = !step.force && step.peer.id == state.peer.id &&
                       step.peer.prefixes == state.peer.prefixes &&
                       step.peer.own_rules == state.peer.own_rules;
  if (is_same && state.follows() && can_follow(state, step.lineage)) {
    state.version++;
  } else if (is_same && state.role == kDemoted && step.epoch > state.epoch &&
             step.position.revision == store.head.revision) {
    state = with_role(state, kStandby, store);
    state.position = step.position;
  } else if (!step.force && !state.is_primary() && !(is_same && state.follows()) &&
             is_included(state, step, store)) {
    state = with_role(state, kCopying, store);
    state.position = {.revision = store.head.revision};
  } else {
    if (!step.force && !is_unused(state, step, store)) {
      return Status(Code::kConflict,
                    is_same && state.follows() ? "the source has another history"
                    : store.has_data || !store.has_rules
                        ? "the target has other data"
                        : "this copy would replace the target's own users, roles and namespaces",
                    Reason::kMirrorDiverged);
    }
    if (Status s = check_replaceable(store.head.revision, step.position.revision);
        !s.ok() && !changes_only_scope(state, step, store))
      return s;
    state = with_role(state, kCopying, store);
    state.position = {};
  }
  state.is_whole = step.is_whole || (is_same && state.is_whole);
  state.peer = step.peer;
  state.peer_lineage = step.lineage;
  state.epoch = step.epoch;
  return state;
}

Result<MirrorState> after_step(MirrorState state, const ReportStep& step,
                               const RoleContext& store) {
  if (state.is_primary()) return wrong_role(state, "take a report");
  if (Status s = check_texts({step.report.mirror}, 1, "the name of the mirror"); !s.ok()) return s;
  const std::string& holder = state.report.mirror;
  if (!holder.empty() && holder != step.report.mirror &&
      store.log_time_ms < state.report_log_time_ms + kMirrorSilenceMs) {
    return Status(Code::kConflict, "another mirror already writes to the target: " + holder,
                  Reason::kMirrorRunning);
  }
  if (step.report.missing.size() > kMirrorTextBytesMax)
    return invalid(fmt::format("'missing' must have at most {} bytes", kMirrorTextBytesMax));
  state.report = step.report;
  state.report.error.resize(std::min<size_t>(step.report.error.size(), kMirrorTextBytesMax));
  if (step.stops) state.report.mirror.clear();
  state.report_time_ms = store.unix_time_ms;
  state.report_log_time_ms = store.log_time_ms;
  return state;
}

Result<MirrorState> after_step(MirrorState state, const DemoteStep& step,
                               const RoleContext& store) {
  if (Status s = check_peer(step.peer, step.lineage); !s.ok()) return s;
  const bool fences = step.epoch > state.epoch;
  if (!state.is_primary() && (!fences || step.lineage.empty())) return wrong_role(state, "demote");
  if (step.epoch < state.epoch) return mirror_changed();
  if (step.is_whole && !fences && step.catalog_version != store.catalog_version)
    return mirror_changed();
  state.is_whole = step.is_whole || (fences && state.is_whole);
  const bool has_diverged = state.report.has_diverged;
  state = with_role(state, fences ? MirrorRole::kFenced : MirrorRole::kDemoted, store);
  state.report.has_diverged = has_diverged;
  state.peer = step.peer;
  state.peer_lineage = step.lineage;
  state.handover = store.head;
  return state;
}

Result<MirrorState> after_step(MirrorState state, const PromoteStep& step,
                               const RoleContext& store) {
  using enum MirrorRole;
  if (step.promotion == Promotion::kNone)
    return invalid("'promotion' must be switch, failover or detach");
  if (state.is_primary()) {
    if (step.promotion != Promotion::kFailover || step.above_revision == 0)
      return wrong_role(state, "promote");
    // It does not replace its former source, from which it may have been detached.
    state.peer = {};
    state.peer_lineage.clear();
  }
  if (step.promotion != Promotion::kDetach && !state.can_take_over())
    return wrong_role(state, "take over before the first copy is complete");
  // A former primary must pass its successor, which may have been promoted too.
  const uint64_t steps = state.follows() ? 1 : 2;
  state.handover = store.head;
  if (step.promotion == Promotion::kSwitch) {
    if (state.role != kStandby) return wrong_role(state, "switch");
    if (!state.position.includes(step.position)) return mirror_changed();
    if (step.is_whole && store.catalog_version != step.catalog_version) return mirror_changed();
  } else if (step.promotion == Promotion::kFailover) {
    const Result<uint64_t> revision = revision_of_failover(state, step, store, steps);
    if (!revision) return revision.status();
    state.handover.revision = *revision;
    if (state.role != kStandby) state.position = {.revision = store.head.revision};
  }
  state.epoch += steps;
  state.promotion = step.promotion;
  if (store.keeps_lineage()) {
    append_timeline({store.inputs.cluster_id, state.epoch, store.unix_time_ms,
                     cause_of(step.promotion), store.head.revision, state.handover.revision},
                    &state.lineage);
  }
  return with_role(state, kPrimary, store);
}

}  // namespace kvstore::kv
