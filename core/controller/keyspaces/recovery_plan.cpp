#include "controller/keyspaces/recovery_plan.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "node/json_bytes.hpp"

namespace kvstore::node {
namespace {

Status cannot_recover(const Keyspace& keyspace, const std::string& why) {
  return {Code::kConflict, fmt::format("'{}' {}", keyspace.name, why)};
}

// A group that can still elect a leader could acknowledge writes that the copy lacks.
Status check_group_is_dead(const Keyspace& keyspace, bool force, const Membership& members,
                           const Survey& survey) {
  if (survey.has_leader(keyspace))
    return cannot_recover(keyspace, "has a leader, and needs no recovery");
  if (const ReplicaInfo* silent = survey.find_silent(keyspace, members)) {
    if (survey.state_of(*silent, members) != "unreachable")
      return cannot_recover(keyspace,
                            fmt::format("is still starting on {}: try again", silent->node_name));
    return cannot_recover(keyspace, fmt::format("may have newer writes on {0}, which does not "
                                                "respond: start it, or if its disk is lost, "
                                                "start it empty and run 'kvstore-client member "
                                                "rebuild {0} --force', or remove it with --force",
                                                silent->node_name));
  }
  const auto is_lost = [&](const ReplicaInfo& r) { return survey.state_of(r, members) == "lost"; };
  if (std::ranges::none_of(keyspace.replicas, is_lost))
    return cannot_recover(keyspace, "has lost no replica: check the logs of its nodes");
  if (force || survey.has_lost_quorum(keyspace, members)) return Status();
  return cannot_recover(keyspace, "may still elect a leader: if it does not, force the recovery");
}

// The log with the highest term, and then index, has every committed entry that any of the others
// has (Raft thesis, 3.6.1).
raft::LogId log_end_of(const ReplicaInfo& replica, const Survey& survey) {
  const ReplicaProgress* progress = survey.progress_of(replica.id);
  return progress != nullptr ? progress->last : raft::LogId{};
}

std::vector<ReplicaInfo> rank_survivors(const Keyspace& keyspace, const Survey& survey) {
  const auto position = [&](const ReplicaInfo& replica) { return log_end_of(replica, survey); };
  std::vector<ReplicaInfo> survivors;
  std::ranges::copy_if(keyspace.replicas, std::back_inserter(survivors),
                       [&](const ReplicaInfo& replica) { return survey.is_survivor(replica); });
  std::ranges::stable_sort(survivors, std::greater(), position);
  return survivors;
}

// A recovery deletes damaged replicas, whose logs it cannot rank.  Returns "" if there is none.
std::string damage_risk(const Keyspace& keyspace, const Survey& survey) {
  std::vector<std::string> nodes;
  for (const ReplicaInfo& replica : keyspace.replicas) {
    if (survey.is_damaged(replica.id)) nodes.push_back(replica.node_name);
  }
  if (nodes.empty()) return "";
  return fmt::format(
      "has a damaged replica on {}, which may have newer writes: to go on without it, "
      "force the recovery. Its files are then kept in a folder old-data-N",
      fmt::join(nodes, " and "));
}

// The survivors of a failed recovery stay until the restore has succeeded, because only the start
// of the backup is checked.
Result<Survivors> choose_backup(const RecoveryRequest& request, const Keyspace& keyspace,
                                const std::vector<ReplicaInfo>& survivors, bool has_failed_before,
                                const Membership& members, const Survey& survey) {
  if (!survivors.empty() && !has_failed_before) {
    return cannot_recover(
        keyspace,
        fmt::format("has a surviving replica on {}: recover it without a backup. To discard that "
                    "replica, delete the keyspace, and create it from the backup",
                    survivors[0].node_name));
  }
  if (!survivors.empty() && !request.force) {
    return cannot_recover(
        keyspace,
        "has kept the survivors of a failed recovery: to replace them, force the recovery");
  }
  const MemberInfo* node = members.find_name(request.backup_node);
  if (node == nullptr) return not_a_member(request.backup_node);
  const BackupReport* backup = survey.backup_on(node->id);
  if (backup == nullptr || !backup->exists) {
    return cannot_recover(
        keyspace, fmt::format("has no backup on {}: restore one there with --as-keyspace {}. The "
                              "node must be running this release, and able to read the files",
                              node->name, keyspace.name));
  }
  if (!backup->problem.empty())
    return cannot_recover(keyspace, "has an unusable backup: " + backup->problem);
  if (const std::string risk = damage_risk(keyspace, survey); !risk.empty() && !request.force)
    return cannot_recover(keyspace, risk);
  return Survivors{survivors, request.backup_node};
}

}  // namespace

Result<Survivors> choose_survivors(const RecoveryRequest& request, const Catalog& catalog,
                                   const Membership& members, const Survey& survey) {
  const Keyspace* keyspace = catalog.find(request.name);
  if (keyspace == nullptr) return keyspace_not_found(request.name);
  if (Status s = check_group_is_dead(*keyspace, request.force, members, survey); !s.ok()) return s;
  std::vector<ReplicaInfo> survivors = rank_survivors(*keyspace, survey);
  const Keyspace* old = catalog.predecessor(request.name);
  const bool has_failed_before = old != nullptr && survivors.empty();
  if (has_failed_before) survivors = old->replicas;
  std::erase_if(survivors, [&](const ReplicaInfo& r) { return members.find(r.node) == nullptr; });
  if (!request.backup_node.empty())
    return choose_backup(request, *keyspace, survivors, has_failed_before, members, survey);
  if (survivors.empty()) {
    return cannot_recover(
        *keyspace,
        "has no replica left: restore a backup with --as-keyspace, and repeat this with "
        "--restore-on. If an old disk exists, see 'Salvaging a replica' in "
        "docs/reference/recovery.md");
  }
  const auto chosen = request.from.empty()
                          ? survivors.begin()
                          : std::ranges::find(survivors, request.from, &ReplicaInfo::node_name);
  if (chosen == survivors.end())
    return cannot_recover(*keyspace, fmt::format("has no surviving replica on '{}'", request.from));
  if (request.force) return Survivors{survivors, chosen->node_name};
  std::vector<std::string> risks;  // all of them, because one flag accepts them all
  if (std::string risk = damage_risk(*keyspace, survey); !risk.empty())
    risks.push_back(std::move(risk));
  if (chosen != survivors.begin() &&
      !(survey.is_survivor(*chosen) && survey.is_survivor(survivors[0]))) {
    risks.push_back(fmt::format(
        "may have newer writes on {}, because the logs cannot be compared: check that both nodes "
        "run this release and report no error, or force the recovery",
        survivors[0].node_name));
  } else if (log_end_of(*chosen, survey) < log_end_of(survivors[0], survey)) {
    risks.push_back(fmt::format("has newer writes on {}: to lose them, force the recovery",
                                survivors[0].node_name));
  }
  if (!has_failed_before && !survey.progress_of(chosen->id)->is_primary) {
    risks.emplace_back(
        "is not a primary, but would accept writes after a recovery: delete it and "
        "mirror it again, or force the recovery if its primary is lost too");
  }
  if (!risks.empty()) return cannot_recover(*keyspace, fmt::to_string(fmt::join(risks, ". It ")));
  return Survivors{survivors, chosen->node_name};
}

std::string describe_recovery(const Keyspace& keyspace, size_t replicas_before,
                              const Survivors& survivors, const Survey& survey) {
  nlohmann::ordered_json out{
      {"name", keyspace.name}, {"from", survivors.source}, {"replicas_before", replicas_before}};
  for (const ReplicaInfo& replica : keyspace.replicas) out["nodes"].push_back(replica.node_name);
  const BackupReport* backup =
      survey.backup_on(keyspace.node_of(keyspace.founders.members.front().id));
  if (backup != nullptr && backup->time_ms != 0) out["backup_time_ms"] = backup->time_ms;
  out["survivors"] = nlohmann::ordered_json::array();
  if (keyspace.ignores_survivors) return text_of(out);  // clients know a restore by the empty list
  for (const ReplicaInfo& replica : survivors.replicas) {
    nlohmann::ordered_json survivor{{"node_id", replica.node_name}};
    if (const ReplicaProgress* progress = survey.progress_of(replica.id)) {
      survivor["term"] = progress->last.term.value;
      survivor["index"] = progress->last.index.value;
    }
    out["survivors"].push_back(std::move(survivor));
  }
  return text_of(out);
}

}  // namespace kvstore::node
