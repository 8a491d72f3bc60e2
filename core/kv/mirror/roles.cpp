#include "kv/mirror/roles.hpp"

#include <algorithm>

#include <fmt/format.h>

namespace kvstore::kv {
namespace {

Status check_texts(const Strings& texts, uint64_t count_max, const char* what) {
  const auto fits = [](Bytes text) { return !text.empty() && text.size() <= kMirrorTextBytesMax; };
  if (texts.size() > count_max)
    return invalid(fmt::format("{}: there can be at most {}", what, count_max));
  if (std::ranges::all_of(texts, fits)) return Status();
  return invalid(fmt::format("{} must have 1 to {} bytes", what, kMirrorTextBytesMax));
}

Status check_peer(const MirrorPeer& peer) {
  for (Status s : {check_texts({peer.id, peer.address}, 2, "the peer's id and address"),
                   check_texts(peer.upstream, kMirrorChainMax, "upstream clusters"),
                   check_texts(peer.prefixes, kMirrorPrefixesMax, "prefixes")}) {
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

}  // namespace

Status mirror_changed() {
  return {Code::kConflict, "the role or the position of this cluster has changed meanwhile",
          Reason::kMirrorChanged};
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
  if (Status s = check_peer(step.peer); !s.ok()) return s;
  const bool is_same = !step.force && step.peer.id == state.peer.id &&
                       step.peer.prefixes == state.peer.prefixes &&
                       step.peer.own_rules == state.peer.own_rules;
  if (is_same && state.follows()) {
    state.version++;
  } else if (is_same && state.role == kDemoted && step.epoch > state.epoch &&
             step.position.revision == store.head.revision) {
    state = with_role(state, kStandby, store);
    state.position = step.position;
  } else {
    const bool is_used = store.has_data || (store.has_rules && !step.peer.own_rules);
    if (!step.force && (is_used || !state.is_primary()))
      return Status(Code::kConflict, "the target has other data", Reason::kMirrorDiverged);
    if (Status s = check_replaceable(store.head.revision, step.position.revision); !s.ok())
      return s;
    state = with_role(state, kCopying, store);
    state.position = {};
  }
  state.peer = step.peer;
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
  state.report = step.report;
  state.report.error.resize(std::min<size_t>(step.report.error.size(), kMirrorTextBytesMax));
  if (step.stops) state.report.mirror.clear();
  state.report_time_ms = store.unix_time_ms;
  state.report_log_time_ms = store.log_time_ms;
  return state;
}

Result<MirrorState> after_step(MirrorState state, const DemoteStep& step,
                               const RoleContext& store) {
  if (Status s = check_peer(step.peer); !s.ok()) return s;
  if (!state.is_primary()) return wrong_role(state, "demote");
  if (step.epoch < state.epoch) return mirror_changed();
  state.peer = step.peer;
  state.handover = store.head;
  return with_role(state, step.epoch > state.epoch ? MirrorRole::kFenced : MirrorRole::kDemoted,
                   store);
}

Result<MirrorState> after_step(MirrorState state, const PromoteStep& step,
                               const RoleContext& store) {
  using enum MirrorRole;
  if (step.promotion == Promotion::kNone)
    return invalid("'promotion' must be switch, failover or detach");
  if (state.is_primary()) return wrong_role(state, "promote");
  if (state.role == kCopying && step.promotion != Promotion::kDetach)
    return wrong_role(state, "take over before the first copy is complete");
  // A former primary must pass its successor, which may have been promoted too.
  const uint64_t steps = state.follows() ? 1 : 2;
  state.handover = store.head;
  if (step.promotion == Promotion::kSwitch) {
    if (state.role != kStandby) return wrong_role(state, "switch");
    if (!state.position.includes(step.position)) return mirror_changed();
  } else if (step.promotion == Promotion::kFailover) {
    const uint64_t known = std::max(store.head.revision, state.report.source_revision);
    if (known > kBumpRevisionMax - steps * kRevisionGap)
      return invalid(fmt::format("revision {} is too high to be raised", known));
    state.handover.revision = known + steps * kRevisionGap;
    if (state.role != kStandby) state.position = {.revision = store.head.revision};
  }
  state.epoch += steps;
  state.promotion = step.promotion;
  return with_role(state, kPrimary, store);
}

}  // namespace kvstore::kv
