// The JSON documents of a Survey.
#include <algorithm>

#include <nlohmann/json.hpp>

#include "controller/keyspaces/hosts.hpp"
#include "controller/keyspaces/keyspace_settings.hpp"
#include "controller/keyspaces/keyspace_survey.hpp"

namespace kvstore::node {
namespace {

using nlohmann::ordered_json;

// Returns the fields that all keyspaces have.  `leader` is empty if there is none.
ordered_json summary(Bytes name, uint64_t group, const wire::ClusterId& cluster,
                     const std::string& leader, const ordered_json& replicas) {
  const auto any_is = [&](const char* state) {
    return std::any_of(replicas.begin(), replicas.end(),
                       [state](const ordered_json& replica) { return replica["state"] == state; });
  };
  const char* status = any_is("joining") || any_is("leaving") ? "moving" : "ok";
  if (any_is("lost") || any_is("unreachable")) status = "degraded";
  if (leader.empty()) status = "unavailable";
  return {{"name", name},
          {"group", group},
          {"cluster_id", cluster_id_text(cluster)},
          {"status", status},
          {"leader", leader.empty() ? ordered_json() : ordered_json(leader)},
          {"replicas", replicas}};
}

}  // namespace

ordered_json Survey::describe_replica(const ReplicaInfo& replica, const ReplicaInfo* leader,
                                      const Membership& members) const {
  ordered_json out{{"node_id", replica.node_name},
                   {"state", replica.leaving ? "leaving" : state_of(replica, members)}};
  if (members.find(replica.node) == nullptr)
    out["problem"] = members.find_name(replica.node_name) == nullptr
                         ? "its node was removed from the cluster"
                         : "it was on the old disk of its node";
  const auto found = replicas_.find(replica.id);
  if (found == replicas_.end()) return out;
  if (is_reverted(replica)) out["problem"] = "it was started from an old copy of its disk";
  if (!found->second.problem.empty()) out["problem"] = found->second.problem;
  if (out["state"] != "joining" || leader == nullptr) return out;
  const ReplicaProgress& progress = found->second.progress;
  const uint64_t goal = replicas_.at(leader->id).progress.applied_index;
  out["received_bytes"] = progress.received_bytes;
  out["lag"] = goal - std::min(goal, progress.applied_index);
  return out;
}

ordered_json Survey::describe(const Keyspace& keyspace, const Catalog& catalog,
                              const Context& ctx) const {
  const Membership& members = ctx.membership();
  const size_t eligible_hosts = count_eligible(hosts_of(ctx), catalog);
  const ReplicaInfo* leader = leader_of(keyspace);
  auto replicas = ordered_json::array();
  for (const ReplicaInfo& replica : keyspace.replicas)
    replicas.push_back(describe_replica(replica, leader, members));
  ordered_json out = summary(keyspace.name, keyspace.group, keyspace.cluster,
                             leader != nullptr ? leader->node_name : "", replicas);
  out["preferred_leader"] = keyspace.preferred_leader().node_name;
  if (leader != nullptr) {
    const ReplicaProgress& progress = replicas_.at(leader->id).progress;
    out["keys"] = progress.keys;
    out["bytes"] = progress.bytes;
    out["auth"] = progress.auth;
    out["backup_time_ms"] = std::max(progress.backup_time_ms, ctx.backup_time_ms(keyspace.cluster));
  }
  describe_settings(keyspace, &out);
  if (keyspace.wanted != 0) out["replicas_wanted"] = keyspace.wanted_among(eligible_hosts);
  if (keyspace.grows) out["grows"] = true;
  if (keyspace.is_pinned) out["pinned"] = true;
  if (!keyspace.origin.empty()) out["origin"] = keyspace.origin;
  std::string problem = problem_of(keyspace, catalog, members, eligible_hosts);
  if (leader != nullptr) {
    const ReplicaProgress& progress = *progress_of(leader->id);
    // A keyspace of a cluster without users has nothing to be unified with.
    if (progress.directory_version != 0) {
      out["unified"] = progress.is_unified;
      out["cluster_rules_revision"] = progress.directory_version;
    }
    if (problem.empty()) problem = exposure_of(keyspace, progress, ctx.applied());
  }
  if (!problem.empty()) {
    out["problem"] = problem;
    if (out["status"] == "ok") out["status"] = "degraded";
  }
  if (has_lost_quorum(keyspace, members)) out["quorum_lost"] = true;
  if (is_move_blocked(keyspace, members)) out["move_blocked"] = true;
  return out;
}

ordered_json Survey::describe_default(const Context& ctx) const {
  bool is_damaged = false;
  auto replicas = ordered_json::array();
  for (const MemberInfo& member : ctx.membership().members()) {
    const raft::Member* role = ctx.raft().configuration().find(member.id);
    if (role == nullptr) continue;
    const char* state = role->voter ? "voter" : role->auto_promote ? "joining" : "learner";
    if (!versions_.contains(member.id)) state = "unreachable";
    replicas.push_back({{"node_id", member.name}, {"state", state}});
    const bool is_self = member.id == ctx.identity().id;
    const std::string damage =
        is_self ? ctx.integrity().worst() : ctx.integrity().problem_of(member.name);
    if (!damage.empty()) replicas.back()["problem"] = damage;
    is_damaged = is_damaged || !damage.empty();
  }
  const MemberInfo* leader = ctx.membership().find(ctx.raft().leader());
  ordered_json out = summary(kDefaultKeyspace, 0, ctx.identity().cluster,
                             leader != nullptr ? leader->name : "", replicas);
  if (is_damaged && leader != nullptr) out["status"] = "degraded";
  out["auth"] = auth_mode_of(ctx.applied());
  out["backup_time_ms"] = ctx.backup_time_ms();
  return out;
}

ordered_json Survey::describe_all(const Context& ctx, const Catalog& catalog) const {
  auto keyspaces = ordered_json::array({describe_default(ctx)});
  for (const Keyspace& keyspace : catalog.keyspaces)
    keyspaces.push_back(describe(keyspace, catalog, ctx));
  auto drained = ordered_json::array();
  for (const MemberInfo& member : ctx.membership().members()) {
    if (catalog.drained.contains(member.id)) drained.push_back(member.name);
  }
  ordered_json out{{"keyspaces", std::move(keyspaces)},
                   {"drained", std::move(drained)},
                   {"version", catalog.version}};
  if (!catalog.deletions.empty()) out["deletions"] = catalog.deletions;
  return out;
}

}  // namespace kvstore::node
