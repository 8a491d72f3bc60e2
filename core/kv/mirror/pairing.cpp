#include "kv/mirror/pairing.hpp"

#include <algorithm>

#include "kv/mirror/roles.hpp"

namespace kvstore::kv {
namespace {

using Action = Pairing::Action;
using Cause = Timeline::Cause;

// Returns the lineage of the primary, as far as this store knows.
const Lineage& known_lineage(const MirrorSide& side) {
  const bool has_old_data = side.role == MirrorRole::kFenced || side.role == MirrorRole::kCopying;
  return has_old_data && side.peer.prefixes.empty() ? side.peer_lineage : side.lineage;
}

Lineage lineage_for(const MirrorSide& target, const Lineage& lineage) {
  return target.feature_level >= kLineageLevel ? lineage : Lineage();
}

bool has_taken_over(const MirrorSide& side) {
  if (!side.wrote_last_timeline()) return false;
  const Cause cause = side.lineage.back().cause;
  return cause == Cause::kSwitch || cause == Cause::kFailover;
}

bool is_downstream(const MirrorSide& side, const std::string& cluster_id) {
  return std::ranges::count(side.as_peer({}, false).upstream, cluster_id) != 0;
}

// A failover replaces the primary, wherever planned switches have moved it.  A restored or detached
// copy replaces none, and neither does a failover that did not know of another.
bool is_replaced_by_failover(const MirrorSide& side, const MirrorSide& other) {
  const Lineage& own = side.follows() ? known_lineage(side) : side.lineage;
  const auto is_covered = [](const Fork& fork) {
    return fork.is_known && distance_of(fork.first) <= Cause::kSwitch;
  };
  const Fork fork = find_fork(own, known_lineage(other));
  // A standby may only lack the news that its own source was promoted.
  const auto is_news = [&](const Timeline& one) {
    return one.cause == Cause::kFailover && is_downstream(side, one.cluster_id);
  };
  if (std::ranges::any_of(fork.second, is_news)) return false;
  if (is_covered(fork) && distance_of(fork.second) == Cause::kFailover) return true;
  // A former primary continues its own history, but is promoted in place of its successor.
  return other.promotion == Promotion::kFailover && other.peer.prefixes.empty() &&
         !(fork.is_known && fork.second.empty()) && is_covered(find_fork(own, other.peer_lineage));
}

bool is_replaced_by_switch(const MirrorSide& side, const MirrorSide& other) {
  const Fork fork = find_fork(side.lineage, known_lineage(other));
  return !side.follows() && fork.first.empty() && distance_of(fork.second) == Cause::kSwitch;
}

// `branch` has the timelines of `other` after the last one of `side`.
bool runs_from_old_disks(const MirrorSide& side, const MirrorSide& other, Branch branch) {
  if (!side.wrote_last_timeline()) return false;
  if (branch.empty()) return side.head.revision < other.head.revision;
  const Timeline& next = branch.front();
  if (next.cause != Cause::kSwitch) return side.head.revision < next.parent_revision;
  return side.is_primary() || side.head.revision != next.parent_revision;
}

bool can_follow_without_loss(const MirrorSide& source, const MirrorSide& target) {
  return target.feature_level >= kLineageLevel && target.peer.prefixes.empty() &&
         shared_revision(source, target) == target.head.revision;
}

// Between two standbys that know the same, a move could form a circle.
bool can_move(const MirrorSide& source, const MirrorSide& target) {
  const Fork fork = find_fork(source.lineage, known_lineage(target));
  const bool is_better =
      source.is_primary() || (source.role == MirrorRole::kStandby && !fork.first.empty());
  return is_better && !source.is_etcd &&
         (fork.second.empty() || is_replaced_by_failover(target, source)) &&
         distance_of(fork.first) <= Cause::kFailover && can_follow_without_loss(source, target);
}

// Returns what to do with `target` if it has lost its place.
std::optional<Action> succession(const MirrorSide& source, const MirrorSide& target) {
  if (source.is_etcd) return std::nullopt;
  if (target.is_etcd) {
    const bool has_left = source.is_primary() && source.has_peer(target) && has_taken_over(source);
    return has_left ? std::optional(Action::kFence) : std::nullopt;
  }
  if (target.is_standby_of(source) || (target.follows() && !target.peer.prefixes.empty()))
    return std::nullopt;
  if (is_replaced_by_failover(target, source) ||
      (target.role == MirrorRole::kFenced && target.has_peer(source) &&
       !source.is_standby_of(target)))
    return Action::kFence;
  if (!is_replaced_by_switch(target, source)) return std::nullopt;
  if (target.role != MirrorRole::kDemoted) return Action::kFence;
  if (source.promotion == Promotion::kSwitch && source.has_peer(target) && target.has_peer(source))
    return Action::kReverse;
  return can_move(source, target) ? std::optional(Action::kMove) : std::nullopt;
}

Action continuation(const MirrorSide& source, const MirrorSide& standby) {
  return can_continue(source, standby) ? Action::kContinue : Action::kDiverged;
}

Rejoin::Objection objection_to(const MirrorSide& primary, const MirrorSide& former, bool promotes) {
  using enum Rejoin::Objection;
  const bool is_stopped = !primary.is_primary() && !primary.follows();
  if (!is_stopped && former.is_standby_of(primary) && can_continue(primary, former) &&
      !former.report.has_diverged)
    return kDone;
  if (former.follows() && !former.peer.prefixes.empty()) return kPrefixes;
  if (primary.role == MirrorRole::kCopying || is_downstream(primary, former.cluster_id) ||
      (primary.follows() && promotes))
    return kNotPrimary;
  if (!share_a_cluster(primary.lineage, former.lineage) &&
      !share_a_cluster(primary.lineage, known_lineage(former)))
    return kUnrelated;
  const Fork fork = find_fork(primary.lineage, former.lineage);
  const Cause its = distance_of(fork.first), formers = distance_of(fork.second);
  if ((its == Cause::kNone && formers != Cause::kNone && formers <= Cause::kFailover) ||
      (primary.role == MirrorRole::kFenced && is_replaced_by_failover(primary, former)))
    return kSwapped;
  const bool stops_original =
      its == Cause::kDetach && formers <= Cause::kSwitch && former.is_primary();
  return stops_original || (formers == Cause::kDetach && promotes) ? kDetached : kNone;
}

}  // namespace

MirrorPeer MirrorSide::as_peer(Strings prefixes, bool own_rules) const {
  MirrorPeer self{cluster_id, address, {}, std::move(prefixes), own_rules};
  if (follows()) {
    self.upstream = peer.upstream;
    self.upstream.insert(self.upstream.begin(), peer.id);
  }
  return self;
}

Pairing pair_sides(const MirrorSide& from, const MirrorSide& to, const Strings& prefixes,
                   bool force) {
  // A --force that was left in a mirror's options must not discard the lost writes of a failover.
  const bool is_forced = force && !from.has_peer(to) && !has_taken_over(to);
  const auto forward = to.follows() || is_forced ? std::nullopt : succession(from, to);
  const auto backward = succession(to, from);
  if (backward && !(forward && from.role == MirrorRole::kFenced)) return {*backward, true};
  if (forward) return {*forward};

  const bool has_stepped_down =
      from.handover.revision != 0 || (to.has_peer(from) && !to.follows() && to.epoch != 0);
  if (from.is_standby_of(to) && has_stepped_down) return {continuation(to, from), true};
  if (is_downstream(from, to.cluster_id)) return {Action::kCircle};
  if (to.is_standby_of(from) && to.peer.prefixes == prefixes) return {continuation(from, to)};
  if (to.is_primary() && has_taken_over(to) && to.peer.prefixes.empty())
    return {Action::kTakenOver};
  const bool replaces = force && check_replaceable(to.head.revision, from.head.revision).ok();
  const bool moves = to.follows() && prefixes.empty() && !replaces && can_move(from, to);
  return {moves ? Action::kMove : Action::kStart};
}

bool can_continue(const MirrorSide& source, const MirrorSide& standby) {
  return source.role == MirrorRole::kCopying || can_follow(standby, source.lineage);
}

uint64_t shared_revision(const MirrorSide& first, const MirrorSide& second) {
  const Fork fork = find_fork(first.lineage, second.lineage);
  // A store that was started from old disks reuses revisions without a new timeline.
  if (first.report.has_diverged || second.report.has_diverged ||
      (fork.first.empty() && runs_from_old_disks(first, second, fork.second)) ||
      (fork.second.empty() && runs_from_old_disks(second, first, fork.first)))
    return 0;
  return std::min({fork.revision, first.head.revision, second.head.revision});
}

Rejoin plan_rejoin(const MirrorSide& primary, const MirrorSide& former, bool force) {
  Rejoin plan{.replaces = !can_follow_without_loss(primary, former)};
  const bool is_too_low =
      plan.replaces && !check_replaceable(former.head.revision, primary.head.revision).ok();
  // Without a new timeline, any store that knows what `former` knows would fence it.
  const bool is_replaced =
      is_replaced_by_failover(primary, former) || is_replaced_by_switch(primary, former);
  if (is_too_low || is_replaced || !(primary.is_primary() || primary.follows()))
    plan.promotion = {primary.version, Promotion::kFailover, {}, former.head.revision};
  plan.objection = objection_to(primary, former, plan.promotion.has_value());
  if (force && plan.objection >= Rejoin::Objection::kSwapped) plan.objection = {};
  return plan;
}

FollowStep follow_step(const MirrorSide& source, const MirrorSide& target, MirrorPeer peer) {
  return {.version = target.version,
          .peer = std::move(peer),
          .epoch = source.epoch,
          .position = source.head,
          .lineage = lineage_for(target, source.lineage)};
}

std::optional<FollowStep> update_step(const MirrorSide& source, const MirrorSide& target) {
  FollowStep step =
      follow_step(source, target, source.as_peer(target.peer.prefixes, target.peer.own_rules));
  // The standby has marked etcd's timeline with the time of its first copy.
  if (source.is_etcd) step.lineage = lineage_for(target, target.peer_lineage);
  if (step.peer == target.peer && step.epoch == target.epoch &&
      step.lineage == lineage_for(target, target.peer_lineage))
    return std::nullopt;
  return step;
}

DemoteStep demote_step(const MirrorSide& successor, const MirrorSide& target) {
  const bool is_whole = successor.is_whole && target.feature_level >= kWholeStandbyLevel;
  return {
      target.version,  {successor.cluster_id, successor.address, {}, {}, successor.peer.own_rules},
      successor.epoch, lineage_for(target, known_lineage(successor)),
      is_whole,        is_whole ? target.catalog_version : 0};
}

FollowStep reverse_step(const MirrorSide& successor, const MirrorSide& target) {
  FollowStep step = follow_step(successor, target, successor.as_peer({}, successor.peer.own_rules));
  step.position = successor.handover;
  return step;
}

std::optional<DemoteStep> fence_step(const MirrorSide& successor, const MirrorSide& target) {
  DemoteStep step = demote_step(successor, target);
  if (target.role == MirrorRole::kFenced || (!target.is_primary() && step.lineage.empty()))
    return std::nullopt;
  if (successor.role == MirrorRole::kFenced) step.peer = successor.peer;
  if (successor.follows()) step.peer.upstream = successor.as_peer({}, false).upstream;
  if (!target.peer.id.empty()) step.peer.own_rules = target.peer.own_rules;
  step.epoch = std::max(step.epoch, target.epoch + 1);
  return step;
}

}  // namespace kvstore::kv
