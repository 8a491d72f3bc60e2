#include "controller/members/member_rebuild.hpp"

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/log.hpp"
#include "controller/keyspaces/catalog_barrier.hpp"
#include "node/auth/documents.hpp"
#include "node/json_bytes.hpp"
#include "node/members/obstacle.hpp"
#include "node/members/voter_check.hpp"
#include "node/requests/level_check.hpp"

namespace kvstore::node {
namespace {

// A rejected connection is tried again well within this time.
constexpr uint64_t kNamesakeAgeMsMax = 15'000;
constexpr uint64_t kRepairIntervalMs = 1'000;

// A disk that is not mounted looks empty too.
Status endangers_keyspaces(const std::string& name, const std::vector<std::string>& keyspaces) {
  return {
      Code::kConflict,
      fmt::format("without the old disk of '{}', these keyspaces have no quorum: {}. If that disk "
                  "cannot come back, force the rebuild",
                  name, fmt::join(keyspaces, ", ")),
      Reason::kQuorumLoss};
}

bool has_quorum_without(raft::NodeId node, const Keyspace& keyspace, const Membership& members,
                        const Survey& survey) {
  size_t working = 0;
  std::set<std::string> possible_voters;  // a node never has two
  for (const ReplicaInfo& replica : keyspace.replicas) {
    if (replica.node == node && survey.can_spare(keyspace, replica.node_name, members)) return true;
    const std::string state = survey.state_of(replica, members);
    // A lost replica still counts, because the remaining logs may have missed that it joined.
    if (state == "voter" && survey.has_left(keyspace, replica)) continue;
    if (state != "joining") possible_voters.insert(replica.node_name);
    if (state == "voter" && replica.node != node) ++working;
  }
  return 2 * working > std::max(possible_voters.size(), keyspace.staying());
}

Status readmit(raft::NodeId member, const Admission& admission, VoterCheck* voters,
               Membership* membership, raft::Configuration* configuration) {
  configuration->remove(member);
  membership->remove(member);
  const Status status = membership->admit(admission);
  return status.ok() ? voters->check(*configuration) : status;
}

}  // namespace

void MemberRebuild::on_empty_node(const wire::Handshake& handshake) {
  const Membership& members = ctx_.membership();
  std::erase_if(namesakes_, [&](const auto& one) { return members.find(one.first) == nullptr; });
  const MemberInfo* member = members.find_name(handshake.name);
  if (member != nullptr && member->id.value != handshake.node)
    namesakes_[member->id] = {handshake.raft_address, ctx_.now_ms(), handshake.version_max,
                              handshake.former_node == member->id.value};
}

bool MemberRebuild::awaits_repair(raft::NodeId member) const {
  const auto found = namesakes_.find(member);
  return found != namesakes_.end() && found->second.is_repair &&
         ctx_.now_ms() <= found->second.heard_ms + kNamesakeAgeMsMax;
}

void MemberRebuild::tick(uint64_t now_ms) {
  if (now_ms < next_repair_ms_ || !ctx_.raft().leader_ready() ||
      ctx_.raft().configuration_change_pending())
    return;
  next_repair_ms_ = now_ms + kRepairIntervalMs;
  for (const MemberInfo& member : ctx_.membership().members()) {
    if (awaits_repair(member.id)) repair(member.id);
    return_replicas(member);
  }
}

void MemberRebuild::repair(raft::NodeId member) {
  const std::string name = ctx_.membership().find(member)->name;
  const auto edit = [=, this, voters = std::make_shared<VoterCheck>(ctx_)](
                        Membership* membership, raft::Configuration* configuration) {
    const Result<Plan> found = plan(name, Survey());
    if (!found || found->old != member || !awaits_repair(member))
      return Status(Code::kConflict, "the member no longer waits for a repair");
    return readmit(member, found->admission, voters.get(), membership, configuration);
  };
  manager_.enqueue(edit, next_repair_ms_, [name](const Status& status) {
    if (status.ok()) KVS_LOG(kWarn, "repair", "'{}' is damaged, and rejoins with a new id", name);
  });
}

void MemberRebuild::return_replicas(const MemberInfo& member) {
  raft::NodeId former = ctx_.identity().former_id;
  if (member.id != ctx_.identity().id) {
    const PeerInfo* peer = peers_.find(member.id);
    former = {peer != nullptr ? peer->handshake.former_node : 0};
  }
  if (!ctx_.membership().is_removed(former) || !catalog_->mentions(former)) return;
  keyspaces_.change_automatically([former, member](Placement* placement) {
    placement->change_id(former, {member.id, member.name});
  });
}

bool MemberRebuild::responds(raft::NodeId node) const {
  return node == ctx_.identity().id || peers_.is_connected(node);
}

bool MemberRebuild::is_replaceable(raft::NodeId member) const {
  const auto found = namesakes_.find(member);
  const PeerInfo* peer = peers_.find(member);
  return found != namesakes_.end() && !responds(member) &&
         ctx_.now_ms() <= found->second.heard_ms + kNamesakeAgeMsMax &&
         (peer == nullptr || peer->heard_ms <= found->second.heard_ms);
}

// Returns the feature level to which the cluster rises as soon as this member is removed.
uint32_t MemberRebuild::level_without(const std::string& name) const {
  uint32_t level = UINT32_MAX;
  for (const MemberLevel& member : LevelCheck(ctx_, peers_).members()) {
    if (member.name != name) level = std::min(level, member.holds ? 0 : member.level_max);
  }
  return std::max(level, ctx_.applied().feature_level);
}

MemberRebuild::Plan MemberRebuild::plan_to_keep(const Admission& node, const Survey& survey) const {
  Plan plan{node};
  for (const Keyspace& keyspace : catalog_->keyspaces) {
    const bool has_lost_quorum = survey.has_lost_quorum(keyspace, ctx_.membership());
    const auto is_missed = [&](const ReplicaInfo& replica) {
      return replica.node_name == node.name && (!replica.leaving || has_lost_quorum) &&
             survey.state_of(replica, ctx_.membership()) == "lost";
    };
    if (std::ranges::none_of(keyspace.replicas, is_missed)) continue;
    plan.keyspaces.push_back(keyspace.name);
    if (has_lost_quorum) plan.without_quorum.push_back(keyspace.name);
  }
  return plan;
}

Result<MemberRebuild::Plan> MemberRebuild::plan(const std::string& name,
                                                const Survey& survey) const {
  if (const Admission* pending = ctx_.membership().find_admission(name))
    return plan_to_keep(*pending, survey);
  const MemberInfo* member = ctx_.membership().find_name(name);
  if (member == nullptr) return not_a_member(name);
  const raft::Member* role = ctx_.raft().configuration().find(member->id);
  const bool is_learner = role != nullptr && !role->voter && !role->auto_promote;
  Plan plan{{name, member->address, is_learner, {}, member->host_only}};
  if (ctx_.integrity().lacks_files(name))
    return Status(Code::kConflict, fmt::format("'{}' runs without its files: stop it first", name));
  if (responds(member->id) && !obstacle_of(ctx_, peers_, name).lasting)
    return plan_to_keep(plan.admission, survey);

  if (!is_replaceable(member->id)) {
    return Status(Code::kConflict,
                  fmt::format("no empty node called '{}' has contacted the leader. If it is only "
                              "stopped, start it. If its data is lost, start it with an empty "
                              "directory, all members as its peers, and no --bootstrap",
                              name),
                  Reason::kNoContact);
  }
  const Namesake& namesake = namesakes_.at(member->id);
  if (const uint32_t level = level_without(name); namesake.level_max < level) {
    return Status(
        Code::kConflict,
        fmt::format(
            "the empty node '{}' supports at most feature level {}, but the others would have {} "
            "before it joins: upgrade it first",
            name, namesake.level_max, level));
  }
  plan.admission.address = namesake.address;
  plan.old = member->id;
  if (namesake.is_repair) return plan;
  for (const Keyspace& keyspace : catalog_->keyspaces) {
    const Keyspace* old = catalog_->predecessor(keyspace.name);
    const bool is_survivor = old != nullptr && old->staying_on(name) != nullptr;
    if (!is_survivor && std::ranges::count(keyspace.replicas, plan.old, &ReplicaInfo::node) == 0)
      continue;
    plan.keyspaces.push_back(keyspace.name);
    if (!has_quorum_without(plan.old, keyspace, ctx_.membership(), survey))
      plan.without_quorum.push_back(keyspace.name);
  }
  return plan;
}

std::string MemberRebuild::describe(const Plan& plan) {
  const Admission& node = plan.admission;
  return text_of(auth::Document{{"node_id", node.name},
                                {"address", node.address},
                                {"role", node.host_only ? "host"
                                         : node.learner ? "learner"
                                                        : "voter"},
                                {"replaces", static_cast<bool>(plan.old)},
                                {"keyspaces", plan.keyspaces},
                                {"without_quorum", plan.without_quorum}});
}

void MemberRebuild::rebuild(ControlPtr control) {
  Arguments arguments(control->json);
  const Request request{arguments.text("node_id").value_or(""),
                        arguments.boolean("force").value_or(false),
                        arguments.boolean("dry_run").value_or(false)};
  if (request.name.empty()) arguments.fail("'node_id' is required");
  if (Status s = arguments.finish(); !s.ok()) return control->fail(s);
  keyspaces_.survey(std::move(control), [this, request](ControlPtr call, const Survey& found) {
    replace(std::move(call), request, found);
  });
}

void MemberRebuild::replace(ControlPtr control, const Request& request, const Survey& survey) {
  struct Call {
    ControlPtr control;
    VoterCheck voters;
    CatalogBarrier barrier;
    std::string response = {};
  };
  const auto call = std::make_shared<Call>(
      Call{std::move(control), VoterCheck(ctx_), CatalogBarrier(ctx_, catalog_)});
  const auto edit = [=, this](Membership* membership, raft::Configuration* configuration) {
    const Result<Plan> found = plan(request.name, survey);
    if (!found) return found.status();
    call->response = describe(*found);
    if (!found->old || request.is_dry_run) return Status();
    if (!request.force && !found->without_quorum.empty())
      return endangers_keyspaces(request.name, found->without_quorum);
    Status status = readmit(found->old, found->admission, &call->voters, membership, configuration);
    return status.ok() ? call->barrier.check() : status;
  };
  manager_.enqueue(edit, call->control->deadline_ms, [this, call](const Status& status) {
    if (status.ok()) return call->control->finish(Code::kOk, {}, call->response);
    changes_.fail_edit(std::move(call->control), status);
  });
}

}  // namespace kvstore::node
