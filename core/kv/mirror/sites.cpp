#include "kv/mirror/sites.hpp"

#include <algorithm>
#include <sstream>

#include "base/crc32c.hpp"
#include "kv/mirror/roles.hpp"

namespace kvstore::kv {
namespace {

// A mirror of only this keyspace, or a rejoin, has made it a copy of `original`.
bool can_adopt(const SiteKeyspace& original, const SiteKeyspace& copy) {
  return copy.status && copy.status->follows() && copy.status->peer.id == original.cluster_id &&
         copy.status->peer.prefixes.empty();
}

// After a failover or a start from old disks, the source also lacks undeleted keyspaces.
bool is_copy_of_deleted(const Site& source, const SiteKeyspace& copy) {
  const uint32_t mark = deletion_mark(copy.name, copy.status->peer.id);
  return !copy.status->report.has_diverged && std::ranges::count(source.deletions, mark) != 0;
}

bool can_replace(const SiteKeyspace* original, const MirrorSide& copy) {
  return original != nullptr && original->status &&
         check_replaceable(copy.head.revision, original->status->head.revision).ok();
}

}  // namespace

const SiteKeyspace* Site::find(Bytes name) const {
  const auto found = std::ranges::find(keyspaces, name, &SiteKeyspace::name);
  return found != keyspaces.end() ? &*found : nullptr;
}

const SiteKeyspace* Site::partner_of(const SiteKeyspace& other) const {
  const SiteKeyspace* own = find(other.name);
  return own != nullptr && own->origin == other.origin ? own : nullptr;
}

uint32_t deletion_mark(Bytes name, Bytes cluster_id) {
  return crc32c(crc32c(0, name), cluster_id);
}

bool can_be_whole(const MirrorSide& source, const MirrorSide& target) {
  return !source.is_etcd &&
         std::min(source.feature_level, target.feature_level) >= kWholeStandbyLevel;
}

bool is_source_of(const MirrorSide& first, const MirrorSide& second) {
  return second.is_standby_of(first) ||
         (!first.is_primary() && !first.follows() && first.has_peer(second));
}

bool copies_catalog(const MirrorSide& source, const MirrorSide& standby) {
  // A new keyspace inherits the access rules, which arrive with the base of `default`.
  return standby.role == MirrorRole::kStandby && standby.has_peer(source) &&
         standby.peer.prefixes.empty() && source.role != MirrorRole::kCopying &&
         source.role != MirrorRole::kFenced && can_continue(source, standby) &&
         !standby.report.has_diverged;
}

bool is_empty_copy(const MirrorSide& keyspace) {
  return keyspace.role == MirrorRole::kCopying && keyspace.head.revision <= 1;
}

CatalogPlan plan_catalog(const Site& source, const Site& standby, bool force) {
  CatalogPlan plan;
  for (const SiteKeyspace& copy : standby.keyspaces) {
    const SiteKeyspace* original = source.find(copy.name);
    if (original != nullptr && (original->origin == copy.origin || can_adopt(*original, copy)))
      continue;
    const std::optional<MirrorSide>& its = copy.status;
    const bool has_no_own_writes = its && (its->follows() || its->role == MirrorRole::kDemoted);
    const bool goes = standby.home.is_whole && has_no_own_writes &&
                      (is_copy_of_deleted(source, copy) || is_empty_copy(*its) ||
                       (force && can_replace(original, *its)));
    (goes ? plan.deleted : plan.own).push_back(copy.name);
  }
  for (const SiteKeyspace& original : source.keyspaces) {
    const SiteKeyspace* copy = standby.partner_of(original);
    if ((copy == nullptr || copy->settings != original.settings) &&
        std::ranges::count(plan.own, original.name) == 0)
      plan.put.push_back(&original);
  }
  return plan;
}

std::optional<SwitchStage> next_switch_stage(std::span<const SwitchPair> pairs) {
  using enum SwitchStage::Action;
  const auto is_due = [&home = pairs.front()](SwitchStage::Action action, const SwitchPair& pair) {
    const auto& [from, to] = pair;
    if (!to.is_standby_of(from)) {
      return action == kReverse && from.role == MirrorRole::kDemoted &&
             to.promotion == Promotion::kSwitch && to.has_peer(from);
    }
    if (action == kDemote) return from.is_primary();
    if (action == kDrain) return !to.position.includes(from.handover);
    // Once `default` is the primary, its users may change all the time.
    if (action == kAwaitUsers)
      return &pair != &home && home.to.follows() &&
             to.cluster_rules_revision < home.to.rules_revision;
    return action == kPromote;
  };
  for (const SwitchStage::Action action : {kDemote, kDrain, kAwaitUsers, kPromote, kReverse}) {
    SwitchStage stage{action, {}};
    for (size_t i = 0; i < pairs.size(); i++) {
      if (is_due(action, pairs[i])) stage.pairs.push_back(i);
    }
    if (stage.pairs.empty()) continue;
    // The role of `default` decides whose catalog may change.
    if (stage.pairs.front() == 0 && action != kDrain) return SwitchStage{action, {0}};
    return stage;
  }
  return std::nullopt;
}

PromoteStep switch_promotion(const SwitchPair& pair, uint64_t catalog_version) {
  return {.version = pair.to.version,
          .promotion = Promotion::kSwitch,
          .position = pair.from.handover,
          .is_whole = pair.to.is_whole,
          .catalog_version = pair.to.is_whole ? catalog_version : 0};
}

Strings absent_keyspaces(const Site& site) {
  Strings names;
  std::istringstream missing(site.home.report.missing);
  for (std::string name; std::getline(missing, name, ',');) {
    if (name.ends_with(kNamesakeMark)) {
      names.push_back(name.substr(0, name.size() - kNamesakeMark.size()));
    } else if (site.find(name) == nullptr) {
      names.push_back(name);
    }
  }
  return names;
}

Strings unready_keyspaces(const Site& site, Promotion promotion) {
  Strings names = absent_keyspaces(site);
  for (const SiteKeyspace& keyspace : site.keyspaces) {
    const std::optional<MirrorSide>& its = keyspace.status;
    const bool is_ready =
        its && (its->is_primary() ||
                (its->version != 0 && (its->can_take_over() ||
                                       (promotion == Promotion::kDetach && !is_empty_copy(*its)))));
    if (!is_ready && std::ranges::count(names, keyspace.name) == 0) names.push_back(keyspace.name);
  }
  return names;
}

DemoteStep site_fence_step(const Site& successor, const Site& former,
                           const SiteKeyspace& keyspace) {
  const MirrorSide& its = *keyspace.status;
  // Only the lineage of a partner lets the mirrors of a chain pass the fence on.
  const SiteKeyspace* partner = successor.partner_of(keyspace);
  if (partner != nullptr && partner->status && partner->status->is_primary())
    return *fence_step(*partner->status, its);
  return {its.version, former.home.peer, its.epoch + 1};
}

const SiteKeyspace* rejoin_partner(const Site& primary, const SiteKeyspace& keyspace) {
  // A restore of the primary gives all its keyspaces new origins, but keeps their lineages.
  const SiteKeyspace* namesake = primary.find(keyspace.name);
  const bool is_related =
      namesake != nullptr && (namesake->origin == keyspace.origin ||
                              share_a_cluster(namesake->status->lineage, keyspace.status->lineage));
  return is_related ? namesake : nullptr;
}

}  // namespace kvstore::kv
