#include "controller/keyspaces/keyspace_survey.hpp"

#include <algorithm>
#include <charconv>
#include <utility>

#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "controller/keyspaces/hosts.hpp"
#include "node/json_bytes.hpp"
#include "node/members/obstacle.hpp"

namespace kvstore::node {
namespace {

// Says how to replace the lost replica on this node.
std::string replacement_advice(const Keyspace& keyspace, const std::string& node, bool is_spare,
                               const Membership& members) {
  const std::string move = fmt::format("kvstore-client keyspace move {} {}", keyspace.name, node);
  if (members.find_name(node) != nullptr &&
      (is_spare || keyspace.staying() >= Keyspace::kReplicasToRebuildMin))
    return fmt::format("run '{} {}'", move, node);
  const bool has_free_node = std::ranges::any_of(members.members(), [&](const MemberInfo& member) {
    return std::ranges::count(keyspace.replicas, member.name, &ReplicaInfo::node_name) == 0;
  });
  return has_free_node ? fmt::format("run '{}'", move) : "add a node, and move it there";
}

// Returns "" if the catalog lists all the replicas that the keyspace should have.
std::string shortage_advice(const Keyspace& keyspace, size_t eligible_hosts) {
  const std::string shortage = shortage_of(keyspace, eligible_hosts);
  if (shortage.empty()) return "";
  return fmt::format(
      "it {}, and gets the others on running nodes with enough disk space that are neither "
      "learners nor drained: add such nodes, or run 'kvstore-client keyspace update {} --replicas "
      "{}'",
      shortage, keyspace.name, keyspace.staying());
}

// Says how to do without the new replica on this node.
std::string withdrawal_advice(const Keyspace& keyspace, const std::string& node,
                              const std::set<std::string>& voters) {
  // A new replica stands before the one that it replaces.
  const ReplicaInfo* target = keyspace.staying_on(node);
  for (const ReplicaInfo& old : keyspace.replicas) {
    if (&old > target && old.leaving && keyspace.staying_on(old.node_name) == nullptr &&
        voters.contains(old.node_name))
      return fmt::format("cancel it with 'kvstore-client keyspace move {} {} {}'", keyspace.name,
                         node, old.node_name);
  }
  return fmt::format("choose another node with 'kvstore-client keyspace move {} {}'", keyspace.name,
                     node);
}

}  // namespace

void Survey::add(raft::NodeId node, const std::string& response) {
  auto json = sdk::parse_json<nlohmann::json>(response);
  if (!json.is_object() || !json["version"].is_number_unsigned() || !json["replicas"].is_object())
    return;
  versions_[node] = json["version"];
  if (json["room_bytes"].is_number_unsigned()) room_bytes_[node] = json["room_bytes"];
  if (json["rules_revision"].is_number_unsigned())
    oldest_rules_revision_ = std::min<uint64_t>(oldest_rules_revision_, json["rules_revision"]);
  BackupReport& backup = backups_[node] = {json["has_backup"] == true};
  if (backup.exists && json["backup_settings"].is_string())
    backup.settings = json["backup_settings"];
  if (json["backup_problem"].is_string()) backup.problem = json["backup_problem"];
  if (json["backup_time_ms"].is_number_unsigned()) backup.time_ms = json["backup_time_ms"];
  for (auto& [key, replica] : json["replicas"].items()) {
    if (!replica.is_object() || !replica["state"].is_string() || !replica["problem"].is_string() ||
        !replica["auth"].is_string())
      continue;
    const auto number = [&fields = replica](const char* name) {
      return fields[name].is_number_unsigned() ? fields[name].get<uint64_t>() : 0;
    };
    raft::NodeId id;
    std::from_chars(key.data(), key.data() + key.size(), id.value);
    replicas_[id] = {replica["state"],
                     number("term"),
                     replica["leads"] == true,
                     {number("keys"),
                      number("bytes"),
                      number("applied_index"),
                      number("received_bytes"),
                      replica["auth"],
                      number("backup_time_ms"),
                      number("copy_bytes"),
                      {{number("last_term")}, {number("last_index")}},
                      replica["is_primary"] != false,
                      replica["dispute"].is_string() ? replica["dispute"] : "",
                      number("quota_version"),
                      number("directory_version"),
                      replica["is_unified"] == true},
                     replica["problem"],
                     replica["lacks_space"] == true,
                     replica["is_damaged"] == true,
                     replica["wants_repair"] == true};
    for (const nlohmann::json& voter : replica["voters"]) {
      if (voter.is_string()) replicas_[id].voters.insert(voter.get<std::string>());
    }
    for (const nlohmann::json& other : replica["reverted"]) {
      if (other.is_number_unsigned()) replicas_[id].reverted.insert({other.get<uint64_t>()});
    }
  }
}

const BackupReport* Survey::backup_on(raft::NodeId node) const {
  return backups_.contains(node) ? &backups_.at(node) : nullptr;
}

bool Survey::all_know(uint64_t version) const {
  return std::ranges::all_of(versions_, [&](const auto& node) { return node.second >= version; });
}

bool Survey::all_follow(const Catalog& catalog, uint64_t rules_revision) const {
  const auto follows = [&](const Keyspace& keyspace) {
    const ReplicaInfo* leader = leader_of(keyspace);
    return (leader != nullptr ? progress_of(leader->id)->directory_version : 0) >= rules_revision;
  };
  return oldest_rules_revision_ >= rules_revision &&
         std::ranges::all_of(catalog.keyspaces, follows);
}

// Without a leader the voters are unknown, so every doubt counts for the unaware side.
std::vector<std::string> Survey::unaware_majority(const Keyspace& keyspace,
                                                  const Membership& members, const Survey& later,
                                                  uint64_t version) const {
  const ReplicaInfo* leader = leader_of(keyspace);
  const std::set<std::string> voters =
      leader != nullptr ? replicas_.at(leader->id).voters : std::set<std::string>();
  std::set<std::string> unaware, aware;  // a node never has two voters
  for (const ReplicaInfo& replica : keyspace.replicas) {
    if (members.find(replica.node) == nullptr) continue;
    if (!voters.empty() && !voters.contains(replica.node_name)) continue;
    const auto known = later.versions_.find(replica.node);
    if (known == later.versions_.end() || known->second < version) {
      unaware.insert(replica.node_name);
    } else if (!voters.empty() || (!replica.leaving && state_of(replica, members) == "voter")) {
      aware.insert(replica.node_name);
    }
  }
  if (unaware.size() <= aware.size()) return {};
  return {unaware.begin(), unaware.end()};
}

bool Survey::is_serving(const Keyspace& keyspace) const {
  return leader_of(keyspace) != nullptr &&
         std::ranges::all_of(keyspace.replicas, [this](const ReplicaInfo& replica) {
           const auto found = replicas_.find(replica.id);
           if (found == replicas_.end()) return !versions_.contains(replica.node);
           return found->second.state != "joining";
         });
}

std::set<raft::NodeId> Survey::lost() const {
  std::set<raft::NodeId> ids;
  for (const auto& [id, replica] : replicas_) {
    if (replica.state == "lost") ids.insert(id);
  }
  return ids;
}

// A leader that is cut off may not know its successor yet.
const ReplicaInfo* Survey::leader_of(const Keyspace& keyspace) const {
  const ReplicaInfo* leader = nullptr;
  uint64_t term = 0;
  for (const ReplicaInfo& replica : keyspace.replicas) {
    const auto found = replicas_.find(replica.id);
    if (found == replicas_.end() || !found->second.leads || found->second.term < term) continue;
    leader = &replica;
    term = found->second.term;
  }
  return leader;
}

std::string Survey::state_of(const ReplicaInfo& replica, const Membership& members) const {
  return is_reverted(replica) ? "lost" : own_state_of(replica, members);
}

// The replica itself learns of its loss only from a leader, so the others are asked.
bool Survey::is_reverted(const ReplicaInfo& replica) const {
  return replicas_.contains(replica.id) && std::ranges::any_of(replicas_, [&](const auto& other) {
           return other.second.reverted.contains(replica.id);
         });
}

std::string Survey::own_state_of(const ReplicaInfo& replica, const Membership& members) const {
  if (members.find(replica.node) == nullptr) return "lost";
  if (!versions_.contains(replica.node)) return "unreachable";
  const auto found = replicas_.find(replica.id);
  return found == replicas_.end() ? "joining" : found->second.state;
}

bool Survey::is_damaged(raft::NodeId replica) const {
  const auto found = replicas_.find(replica);
  return found != replicas_.end() && found->second.is_damaged;
}

const ReplicaProgress* Survey::progress_of(raft::NodeId replica) const {
  const auto found = replicas_.find(replica);
  return found == replicas_.end() ? nullptr : &found->second.progress;
}

std::optional<uint64_t> Survey::keys_under_quota(const Keyspace& keyspace) const {
  for (const ReplicaInfo& replica : keyspace.replicas) {
    const ReplicaProgress* progress = progress_of(replica.id);
    if (progress != nullptr && progress->quota_version == keyspace.quota.version)
      return progress->keys;
  }
  return std::nullopt;
}

const ReplicaInfo* Survey::find_silent(const Keyspace& keyspace, const Membership& members) const {
  for (const ReplicaInfo& replica : keyspace.replicas) {
    // A node runs only its oldest replica of a keyspace, so the others are empty.
    const bool is_known = std::ranges::any_of(keyspace.replicas, [&](const ReplicaInfo& r) {
      return r.node == replica.node && r.id <= replica.id && replicas_.contains(r.id) &&
             own_state_of(r, members) != "lost";
    });
    if (!is_known && state_of(replica, members) != "lost") return &replica;
  }
  return nullptr;
}

// A replica asks the voters of its own log, and those with a newer log refuse (Raft thesis, 3.6.1).
// It neither counts the vote of one that it knows to have lost entries, nor votes for it.
bool Survey::may_be_elected(const Keyspace& keyspace, const ReplicaInfo& candidate,
                            const Membership& members) const {
  const auto has_log = [&](const ReplicaInfo& replica) {
    const std::string state = own_state_of(replica, members);
    return state == "voter" || (state == "joining" && is_survivor(replica));
  };
  if (!has_log(candidate)) return false;
  const Replica& own = replicas_.at(candidate.id);
  if (own.voters.empty()) return true;  // it has not reported them yet
  // A learner cannot campaign, but a voter can until its removal is committed (Raft thesis, 4.2.2).
  if (own.state != "voter" && !candidate.leaving) return false;
  const auto votes = std::ranges::count_if(keyspace.replicas, [&](const ReplicaInfo& other) {
    return own.voters.contains(other.node_name) && has_log(other) &&
           progress_of(other.id)->last <= own.progress.last && !own.reverted.contains(other.id) &&
           !replicas_.at(other.id).reverted.contains(candidate.id);
  });
  return std::cmp_greater(2 * votes, own.voters.size());
}

bool Survey::can_spare(const Keyspace& keyspace, const std::string& node,
                       const Membership& members) const {
  const ReplicaInfo* leader = leader_of(keyspace);
  if (leader == nullptr) return false;
  const std::set<std::string>& voters = replicas_.at(leader->id).voters;
  if (!voters.contains(node)) return !voters.empty();
  const auto others = std::ranges::count_if(keyspace.replicas, [&](const ReplicaInfo& other) {
    return other.node_name != node && voters.contains(other.node_name) &&
           state_of(other, members) == "voter";
  });
  return std::cmp_greater(2 * others, voters.size());
}

bool Survey::has_left(const Keyspace& keyspace, const ReplicaInfo& replica) const {
  const Replica* newest = nullptr;
  for (const ReplicaInfo& other : keyspace.replicas) {
    if (is_survivor(other) &&
        (newest == nullptr || newest->progress.last < progress_of(other.id)->last))
      newest = &replicas_.at(other.id);
  }
  return replica.leaving && newest != nullptr && !newest->voters.empty() &&
         !newest->voters.contains(replica.node_name);
}

bool Survey::has_lost_quorum(const Keyspace& keyspace, const Membership& members) const {
  if (has_leader(keyspace) || find_silent(keyspace, members) != nullptr) return false;
  std::set<std::string> lost;  // a node never has two voters
  size_t voters = 0;
  bool has_old_version = false;
  for (const ReplicaInfo& replica : keyspace.replicas) {
    const std::string state = state_of(replica, members);
    if (state == "lost") {
      lost.insert(replica.node_name);
    } else if (state == "voter") {
      ++voters;
      has_old_version = has_old_version || replicas_.at(replica.id).voters.empty();
    }
  }
  if (lost.empty()) return false;
  // An estimate: a lost replica may never have voted, and some that stay may not vote yet.
  if (has_old_version) return voters <= std::min(lost.size(), keyspace.staying() / 2);
  return std::ranges::none_of(keyspace.replicas, [&](const ReplicaInfo& replica) {
    return may_be_elected(keyspace, replica, members);
  });
}

bool Survey::is_restoring(const Keyspace& keyspace) const {
  if (!keyspace.is_restored || has_leader(keyspace)) return false;
  const raft::NodeId founder = keyspace.founders.members.front().id;
  return versions_.contains(keyspace.node_of(founder)) && !replicas_.contains(founder);
}

Placement::Findings Survey::findings(const Catalog& catalog, const Membership& members) const {
  Placement::Findings found;
  found.without_files = lost();
  found.room_bytes = room_bytes_;
  for (const Keyspace& keyspace : catalog.keyspaces) {
    if (has_lost_quorum(keyspace, members))
      found.lost_quorums.emplace(keyspace.group, quorum_loss(keyspace, catalog));
    uint64_t& bytes = found.copy_bytes[keyspace.group];
    for (const ReplicaInfo& replica : keyspace.replicas) {
      const std::string state = state_of(replica, members);
      if (state == "voter") bytes = std::max(bytes, progress_of(replica.id)->copy_bytes);
      if (state == "voter" && has_leader(keyspace) && progress_of(replica.id)->dispute.empty())
        found.sound_voters.insert(replica.id);
      if (replica.leaving && (state == "voter" || state == "unreachable"))
        found.may_stay.insert(replica.id);
      if (state == "lost") found.lost.insert(replica.id);
      if (state == "lost" && can_spare(keyspace, replica.node_name, members))
        found.lost_spares.insert(replica.id);
      if (members.is_removed(replica.node) &&
          std::ranges::count(members.admissions(), replica.node_name, &Admission::name) == 0)
        found.orphans.insert(replica.id);
    }
    for (const ReplicaInfo& replica : keyspace.replicas) {
      const auto room = found.room_bytes.find(replica.node);
      if (room != found.room_bytes.end() && !replica.leaving &&
          state_of(replica, members) == "joining")
        room->second -= std::min(room->second, bytes);
    }
  }
  return found;
}

bool Survey::blocks_move(const Keyspace& keyspace, const ReplicaInfo& replica,
                         const Membership& members) const {
  const ReplicaInfo* leader = leader_of(keyspace);
  if (leader == nullptr || replica.leaving) return false;
  const std::set<std::string>& voters = replicas_.at(leader->id).voters;
  if (voters.empty() || voters.contains(replica.node_name)) return false;
  const std::string state = state_of(replica, members);
  if (state != "joining") return state != "voter";
  return replicas_.contains(replica.id) && replicas_.at(replica.id).lacks_space;
}

bool Survey::is_removal_blocked(const Keyspace& keyspace, const Membership& members) const {
  size_t working = 0, failed = 0;
  bool leaves = false, joins = false, rebuilds = false;
  for (const ReplicaInfo& replica : keyspace.replicas) {
    const std::string state = state_of(replica, members);
    if (state == "voter") {
      ++working;
      leaves = leaves || replica.leaving;
      rebuilds = rebuilds || (replica.leaving && keyspace.staying_on(replica.node_name) != nullptr);
    } else if (!replica.leaving) {
      joins = joins || state == "joining" || blocks_move(keyspace, replica, members);
      if (state != "joining") ++failed;
    }
  }
  const bool is_due = rebuilds || (leaves && !joins);
  return is_due && has_leader(keyspace) && failed != 0 && working - 1 <= failed;
}

bool Survey::is_move_blocked(const Keyspace& keyspace, const Membership& members) const {
  if (is_removal_blocked(keyspace, members)) return true;
  return std::ranges::any_of(keyspace.replicas, [&](const ReplicaInfo& replica) {
    return blocks_move(keyspace, replica, members);
  });
}

bool Survey::is_repair_due(const Keyspace& keyspace, const ReplicaInfo& replica,
                           const Membership& members) const {
  const auto found = replicas_.find(replica.id);
  if (found == replicas_.end() || !found->second.wants_repair || replica.leaving) return false;
  const auto works = [&](const ReplicaInfo& other) {
    return state_of(other, members) == "voter" && progress_of(other.id)->dispute.empty();
  };
  return has_leader(keyspace) &&
         std::cmp_greater(2 * std::ranges::count_if(keyspace.replicas, works), keyspace.staying());
}

std::string Survey::damage_of(const Keyspace& keyspace, const ReplicaInfo& replica,
                              const Membership& members) const {
  const auto found = replicas_.find(replica.id);
  if (found == replicas_.end() || replica.leaving) return "";
  if (!found->second.is_damaged) return found->second.progress.dispute;
  std::string text = fmt::format("on {}, {}", replica.node_name, found->second.problem);
  if (!found->second.wants_repair) return text;
  if (!is_repair_due(keyspace, replica, members))
    return text + "; it is not repaired while the other replicas are not a healthy majority";
  return text + "; it is repaired as soon as that node has room for a second copy";
}

std::string Survey::problem_of(const Keyspace& keyspace, const Catalog& catalog,
                               const Membership& members, size_t eligible_hosts) const {
  std::string problem = outage_of(keyspace, catalog, members);
  const auto add = [&](const std::string& cause) {
    if (problem.find(cause) != std::string::npos) return;
    problem += (problem.empty() ? fmt::format("'{}' is degraded; ", keyspace.name) : "; ") + cause;
  };
  for (const ReplicaInfo& replica : keyspace.replicas) add(damage_of(keyspace, replica, members));
  if (has_leader(keyspace)) add(shortage_advice(keyspace, eligible_hosts));
  return problem;
}

bool Survey::is_survivor(const ReplicaInfo& replica) const {
  const ReplicaProgress* progress = progress_of(replica.id);
  return progress != nullptr && progress->last.index.value != 0;
}

Status Survey::quorum_loss(const Keyspace& keyspace, const Catalog& catalog) const {
  const bool has_survivor =
      catalog.predecessor(keyspace.name) != nullptr ||
      std::ranges::any_of(keyspace.replicas, std::bind_front(&Survey::is_survivor, this));
  return {
      Code::kConflict,
      has_survivor
          ? fmt::format("'{0}' has lost too many replicas to elect a leader: unless their files "
                        "can come back, run 'kvstore-client keyspace recover {0}'",
                        keyspace.name)
          : fmt::format("'{0}' has lost too many replicas, and none is left: unless their files "
                        "can come back, restore a backup or a salvaged replica with --as-keyspace "
                        "{0}, and run 'kvstore-client keyspace recover {0} --restore-on NODE'",
                        keyspace.name),
      Reason::kQuorumLoss};
}

std::string Survey::outage_of(const Keyspace& keyspace, const Catalog& catalog,
                              const Membership& members) const {
  if (has_lost_quorum(keyspace, members)) return quorum_loss(keyspace, catalog).message();
  if (is_restoring(keyspace)) {
    return fmt::format("'{}' is being {}", keyspace.name,
                       catalog.predecessor(keyspace.name) != nullptr ? "recovered" : "restored");
  }
  const bool serves = has_leader(keyspace);
  std::set<std::string> voters;  // that respond
  for (const ReplicaInfo& replica : keyspace.replicas) {
    if (state_of(replica, members) == "voter") voters.insert(replica.node_name);
  }
  std::vector<std::string> causes;
  if (is_removal_blocked(keyspace, members))
    causes.emplace_back("it cannot spare the replica that is to be built again or removed");
  for (const ReplicaInfo& replica : keyspace.replicas) {
    const std::string state = state_of(replica, members);
    const std::string& node = replica.node_name;
    const bool blocks = blocks_move(keyspace, replica, members);
    if (empty_nodes_.contains(replica.node) && !(serves && replica.leaving)) {
      causes.push_back(empty_node_advice(node));
    } else if (blocks && members.find_name(node) == nullptr) {
      causes.push_back(fmt::format("its move waits for {}, which was removed: {}", node,
                                   withdrawal_advice(keyspace, node, voters)));
    } else if (blocks && state != "lost") {
      causes.push_back(fmt::format(
          "its move waits for {}, which {}, or {}", node,
          state == "joining" ? "lacks the disk space: add some" : "does not respond: start it",
          withdrawal_advice(keyspace, node, voters)));
    } else if (state == "unreachable" && keyspace.replicas.size() == 1) {
      causes.push_back(
          fmt::format("{} does not respond: start it. It has the only replica: if it cannot run, "
                      "see 'Salvaging a replica' in docs/reference/recovery.md",
                      node));
    } else if (state == "unreachable" && !(serves && replica.leaving)) {
      causes.push_back(
          fmt::format("{0} does not respond: start it. If its disk is lost, start it empty and run "
                      "'kvstore-client member rebuild {0}'",
                      node));
    } else if (state == "lost" && serves && !replica.leaving &&
               !is_repair_due(keyspace, replica, members)) {
      const bool is_spare = can_spare(keyspace, node, members);
      causes.push_back(fmt::format("the replica on {} is lost: {}", node,
                                   replacement_advice(keyspace, node, is_spare, members)));
    }
  }
  if (serves && causes.empty()) return "";
  if (causes.empty()) causes.emplace_back("if this lasts, check the logs of its nodes");
  const char* verdict = !serves                              ? "has no leader"
                        : is_move_blocked(keyspace, members) ? "still serves"
                                                             : "is degraded";
  return fmt::format("'{}' {}; {}", keyspace.name, verdict, fmt::join(causes, "; "));
}

void take_survey(const Context& ctx, const LocalReplicas& local, Forwarder* forwarder,
                 uint64_t deadline_ms, std::function<void(const Survey&)> done,
                 const std::string& backup_of) {
  struct Inquiry {
    std::function<void(const Survey&)> done;
    size_t outstanding;
    Survey survey = {};
  };
  const std::vector<MemberInfo> members = ctx.membership().members();
  if (members.empty()) return done(Survey());
  const std::string arguments =
      backup_of.empty() ? "" : text_of(nlohmann::json{{"backup_of", backup_of}});
  const auto inquiry = std::make_shared<Inquiry>(Inquiry{std::move(done), members.size()});
  for (const MemberInfo& member : members) {
    if (ctx.supervisor().runs_empty(member.id)) inquiry->survey.add_empty(member.id);
    auto on_response = [inquiry, node = member.id](ControlOutcome&& outcome) {
      inquiry->survey.add(node, outcome.json);
      if (--inquiry->outstanding == 0) inquiry->done(inquiry->survey);
    };
    ControlPtr ask = own_request(Addressee::kMember, kLocalReplicasVerb, arguments, deadline_ms,
                                 std::move(on_response));
    if (member.id == ctx.identity().id) {
      local.describe(std::move(ask));
    } else {
      forwarder->ask_member(member.id, std::move(ask));
    }
  }
}

}  // namespace kvstore::node
