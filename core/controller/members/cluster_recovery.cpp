#include "controller/members/cluster_recovery.hpp"

#include <algorithm>
#include <memory>
#include <numeric>
#include <tuple>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/log.hpp"
#include "controller/members/handshake_check.hpp"
#include "kv/mirror/state.hpp"
#include "node/auth/documents.hpp"
#include "node/json_bytes.hpp"

namespace kvstore::node {
namespace {

constexpr uint64_t kPositionTimeoutMs = 1'000;
// Lets the response leave before the node restarts.
constexpr uint64_t kRecoveryDelayMs = 200;
// An absent member may be ahead of all survivors, in its log or in its catalog.
constexpr uint64_t kIndexGap = 1'000'000'000;
constexpr uint64_t kCounterGap = 1'000'000;

Status not_recovered(const std::string& why, Reason reason = Reason::kNone) {
  return {Code::kConflict, why, reason};
}

bool has_name(const std::vector<std::string>& names, const std::string& name) {
  return std::ranges::count(names, name) != 0;
}

}  // namespace

// ---- Asking the survivors

void ClusterRecovery::position(ControlPtr control) {
  std::vector<std::string> connected;
  for (const MemberInfo& member : ctx_.membership().members()) {
    if (group_.peers.is_connected(member.id)) connected.push_back(member.name);
  }
  const raft::RaftNode& raft = ctx_.raft();
  std::vector<std::string> reverted;
  for (const raft::NodeId id : raft.reverted_members()) {
    if (const MemberInfo* member = ctx_.membership().find(id)) reverted.push_back(member->name);
  }
  control->finish(Code::kOk, {},
                  text_of(nlohmann::json{{"term", raft.term().value},
                                         {"last_term", raft.log().last().term.value},
                                         {"last_index", raft.log().last().index.value},
                                         {"leads", ctx_.leads()},
                                         {"is_reverted", raft.reverted()},
                                         {"is_recovering", plan_.has_value()},
                                         {"connected", connected},
                                         {"reverted", reverted},
                                         {"version", catalog_->version},
                                         {"catalog", sdk::base64_encode(catalog_->encode())}}));
}

std::optional<ClusterRecovery::Position> ClusterRecovery::parse_position(
    const std::string& response) {
  Arguments fields(response);
  const auto number = [&fields](const char* name) { return fields.number(name).value_or(0); };
  const auto is_set = [&fields](const char* name) { return fields.boolean(name).value_or(false); };
  const std::string content = sdk::base64_decode(fields.text("catalog").value_or("")).value_or("");
  const Result<CatalogPtr> catalog = Catalog::decode({number("version"), content});
  if (content.empty() || !catalog) return std::nullopt;
  return Position{{number("term")},
                  {{number("last_term")}, {number("last_index")}},
                  is_set("leads"),
                  is_set("is_reverted"),
                  is_set("is_recovering"),
                  fields.texts("connected").value_or(std::vector<std::string>()),
                  fields.texts("reverted").value_or(std::vector<std::string>()),
                  *catalog};
}

void ClusterRecovery::recover(ControlPtr control) {
  Arguments arguments(control->json);
  const Request request{arguments.texts("lost").value_or(std::vector<std::string>()),
                        arguments.boolean("force").value_or(false),
                        arguments.boolean("dry_run").value_or(false)};
  if (Status s = arguments.finish(); !s.ok()) return control->fail(s);
  if (ctx_.removed() || ctx_.raft().configuration().find(ctx_.identity().id) == nullptr)
    return control->fail(
        {Code::kUnreachable, "this node has no replica of 'default': use another"});
  const uint64_t deadline_ms = std::min(std::midpoint(ctx_.now_ms(), control->deadline_ms),
                                        ctx_.now_ms() + kPositionTimeoutMs);
  const std::vector<MemberInfo> members = ctx_.membership().members();
  const uint64_t number = group_.held.hold(std::move(control));
  const auto found = std::make_shared<Positions>();
  const auto survey = std::make_shared<Survey>();
  const auto outstanding = std::make_shared<size_t>(members.size() + 1);
  const auto count_response = [=, this] {
    if (--*outstanding != 0 || ctx_.failed()) return;
    if (ControlPtr call = group_.held.take(number))
      decide(std::move(call), request, *found, *survey);
  };
  take_survey(ctx_, replicas_, &group_.forwarder, deadline_ms, [=](const Survey& taken) {
    *survey = taken;
    count_response();
  });
  for (const MemberInfo& member : members) {
    const auto on_response = [=, id = member.id](ControlOutcome&& outcome) {
      if (auto parsed = parse_position(outcome.json)) found->emplace(id, std::move(*parsed));
      count_response();
    };
    ControlPtr ask = own_request(Addressee::kMember, kPositionVerb, {}, deadline_ms, on_response);
    if (member.id == ctx_.identity().id) {
      position(std::move(ask));
    } else {
      group_.forwarder.ask_member(member.id, std::move(ask));
    }
  }
}

// ---- Deciding

void ClusterRecovery::decide(ControlPtr control, const Request& request, const Positions& found,
                             const Survey& survey) {
  if (plan_) return control->finish(Code::kOk, {}, plan_->response);  // the call is repeated
  if (std::ranges::any_of(found, [](const auto& one) { return one.second.leads; }))
    return control->fail(not_recovered("the cluster has a leader, and needs no recovery"));
  // That one also has the newest list of members.
  if (const raft::NodeId best = best_survivor(found); best != ctx_.identity().id) {
    control->verb = kRefoundVerb;
    control->may_forward = false;
    return group_.forwarder.ask_member(best, std::move(control));
  }
  Status status = check_quorum_is_lost(request, found);
  if (status.ok()) status = check_lost_members(request, found);
  if (!status.ok()) return control->fail(status);
  Plan plan = make_plan(request, found);
  plan.response = describe(request, found, survey, plan);
  control->finish(Code::kOk, {}, plan.response);
  if (request.is_dry_run) return;
  KVS_LOG(kWarn, "node", "recovering the cluster without {}", fmt::join(request.lost, ", "));
  plan_ = std::move(plan);
}

// The log with the highest term, and then index, has every committed entry that any of the others
// has (Raft thesis, 3.6.1).  The id makes concurrent calls agree.
raft::NodeId ClusterRecovery::best_survivor(const Positions& found) const {
  const auto rank = [this](const Positions::value_type& one) {
    return std::tuple(!ctx_.membership().is_host_only(one.first), one.second.is_recovering,
                      one.second.last, one.first);
  };
  return found.empty() ? ctx_.identity().id : std::ranges::max_element(found, {}, rank)->first;
}

Status ClusterRecovery::check_quorum_is_lost(const Request& request, const Positions& found) const {
  if (ctx_.applied().feature_level < kv::kRepairLevel) {
    return not_recovered(fmt::format(
        "this command needs feature level {}: salvage a survivor as in docs/reference/recovery.md",
        kv::kRepairLevel));
  }
  const raft::Configuration& configuration = ctx_.raft().configuration();
  const auto voters = std::ranges::count_if(found, [&](const auto& one) {
    // Only a leader tells a member that it has lost entries, so the others may know more.
    const MemberInfo* member = ctx_.membership().find(one.first);
    const auto distrusts = [member](const auto& other) {
      return has_name(other.second.reverted, member->name);
    };
    return member != nullptr && configuration.is_voter(one.first) && !one.second.is_reverted &&
           std::ranges::none_of(found, distrusts);
  });
  if (std::cmp_greater_equal(voters, configuration.quorum()))
    return not_recovered("a majority of the voters responds: wait for their election");
  if (request.force || !ctx_.applied().mirror || ctx_.applied().mirror->is_primary())
    return Status();
  return not_recovered(
      "this cluster is not a primary, but would accept writes after a recovery: create it again, "
      "or force the recovery if its primary is lost too, and then run 'mirror promote --keyspace' "
      "for each other keyspace");
}

// No node can tell a lost member from one that is cut off, so the caller must name them.
Status ClusterRecovery::check_lost_members(const Request& request, const Positions& found) const {
  for (const std::string& name : request.lost) {
    const MemberInfo* member = ctx_.membership().find_name(name);
    if (member == nullptr) return not_a_member(name);
    const auto reaches = [&name](const auto& one) { return has_name(one.second.connected, name); };
    if (found.contains(member->id) || std::ranges::any_of(found, reaches))
      return not_recovered(fmt::format("'{}' is not lost: a survivor is connected to it", name));
  }
  std::vector<std::string> damaged, voters, others;
  for (const MemberInfo& member : ctx_.membership().members()) {
    if (found.contains(member.id) || has_name(request.lost, member.name)) continue;
    auto& intact = ctx_.raft().configuration().is_voter(member.id) ? voters : others;
    (rebuild_.awaits_repair(member.id) ? damaged : intact).push_back(member.name);
  }
  if (!damaged.empty() && !request.force) {
    return not_recovered(fmt::format(
        "these nodes are damaged, and may have newer writes: {}. Salvage them to keep those, and "
        "then name them as lost. They rejoin, and keep their old files",
        fmt::join(damaged, ",")));
  }
  if (!voters.empty()) {
    return not_recovered(fmt::format("these voters do not respond, and may have newer writes: {}. "
                                     "Start them, or name them as lost if they can never come back",
                                     fmt::join(voters, ",")),
                         Reason::kNoContact);
  }
  if (others.empty() || request.force) return Status();
  return not_recovered(
      fmt::format(
          "these nodes do not respond, and may have newer writes or keyspaces: {}. Start them, or "
          "name them as lost. To keep them as members and lose only what is newer, force the "
          "recovery",
          fmt::join(others, ",")),
      Reason::kNoContact);
}

// This node is the only voter at first, because the others need its state before they can vote.
ClusterRecovery::Plan ClusterRecovery::make_plan(const Request& request,
                                                 const Positions& found) const {
  Plan plan{{},
            catalog_.get(),
            ctx_.raft().term(),
            ctx_.raft().log().last(),
            ctx_.now_ms() + kRecoveryDelayMs};
  for (const auto& [id, survivor] : found) {
    plan.term = std::max(plan.term, survivor.term);
    if (survivor.catalog->version > plan.catalog->version) plan.catalog = survivor.catalog;
  }
  plan.term = plan.term + kCounterGap;
  Membership membership = ctx_.membership();
  const wire::ClusterId& old = ctx_.identity().cluster;
  wire::ClusterId random = random_;
  std::copy_n(random_.rbegin(), 6, random.begin());  // a founder has used it for the old id
  membership.add_recovery(old, recovered_cluster_id(old, random));
  for (const MemberInfo& member : ctx_.membership().members()) {
    const raft::Member* role = ctx_.raft().configuration().find(member.id);
    const bool stays_learner = role != nullptr && !role->voter && !role->auto_promote;
    if (has_name(request.lost, member.name)) {
      membership.remove(member.id);
      // It fails only for a stale address, and `member add` still works then.
      (void)membership.admit({member.name, member.address, stays_learner, {}, member.host_only});
    } else if (member.id == ctx_.identity().id) {
      plan.configuration.set({.id = member.id, .voter = true});
    } else if (role != nullptr) {
      plan.configuration.set({.id = member.id, .voter = false, .auto_promote = !stays_learner});
    }
  }
  plan.configuration.context = membership.encode_context();
  return plan;
}

std::string ClusterRecovery::describe(const Request& request, const Positions& found,
                                      const Survey& survey, const Plan& plan) const {
  auth::Document out{{"from", ctx_.identity().name},
                     {"old_cluster_id", cluster_id_text(ctx_.identity().cluster)},
                     {"survivors", auth::Document::array()},
                     {"without_quorum", auth::Document::array()},
                     {"without_replicas", auth::Document::array()}};
  for (const MemberInfo& member : ctx_.membership().members()) {
    if (member.host_only || !found.contains(member.id)) continue;
    const raft::LogId last = found.at(member.id).last;
    out["survivors"].push_back(
        {{"node_id", member.name}, {"term", last.term.value}, {"index", last.index.value}});
  }
  // The target of a move has neither data nor a vote at first, and its node may not know of it.
  const auto is_empty = [&](const ReplicaInfo& replica) {
    if (survey.progress_of(replica.id) != nullptr)
      return survey.state_of(replica, ctx_.membership()) != "lost" && !survey.is_survivor(replica);
    return found.contains(replica.node) &&
           replica.id.value >= found.at(replica.node).catalog->next_replica;
  };
  const auto is_kept = [&](const ReplicaInfo& replica) {
    return !has_name(request.lost, replica.node_name) && !is_empty(replica) &&
           survey.state_of(replica, ctx_.membership()) != "lost";
  };
  for (const Keyspace& keyspace : plan.catalog->keyspaces) {
    const auto kept = std::ranges::count_if(keyspace.replicas, is_kept);
    if (2 * kept <=
        std::ssize(keyspace.replicas) - std::ranges::count_if(keyspace.replicas, is_empty))
      out["without_quorum"].push_back(keyspace.name);
    const Keyspace* old = plan.catalog->predecessor(keyspace.name);
    if (kept == 0 && (old == nullptr || std::ranges::none_of(old->replicas, is_kept)))
      out["without_replicas"].push_back(keyspace.name);
  }
  return text_of(out);
}

// ---- Carrying it out

void ClusterRecovery::tick(uint64_t now_ms) {
  if (ctx_.installing()) return;
  if (!plan_) return adopt_recovered_id();
  if (now_ms < plan_->begin_ms) return;
  if (ctx_.raft().log().last() != plan_->last || ctx_.raft().term() > plan_->term) {
    KVS_LOG(kError, "node", "the recovery is cancelled, because the cluster has a quorum again");
    return plan_.reset();
  }
  if (ctx_.raft().term() < plan_->term) return commit_whole_log(*plan_);
  if (ctx_.applied().index == plan_->last.index) renew(*plan_);
}

// The end of the log may hold acknowledged writes.  As in Formation, the node plays a leader, so
// that Raft needs no path of its own for this.
void ClusterRecovery::commit_whole_log(const Plan& plan) {
  raft::Message commit;
  commit.type = raft::MessageType::kAppend;
  commit.from = provisional_id(ctx_.identity().raft_address);
  commit.to = ctx_.identity().id;
  commit.term = plan.term;
  commit.log = plan.last;
  commit.commit = plan.last.index;
  ctx_.step(raft::MessageReceived{std::move(commit)});
}

void ClusterRecovery::renew(const Plan& plan) {
  Catalog catalog = catalog_->version > plan.catalog->version ? *catalog_ : *plan.catalog;
  catalog.next_group += kCounterGap;
  catalog.next_replica += kCounterGap;
  const wire::ClusterId old = ctx_.identity().cluster;
  auto state = std::make_unique<RenewedState>();
  state->renewal = {cluster_id_text(old),
                    {catalog.version + kCounterGap, catalog.encode()},
                    ctx_.ports().clock->wall_ms()};
  const raft::SnapshotMeta meta{{plan.term, plan.last.index + kIndexGap}, plan.configuration};
  node_.on_snapshot_staged({provisional_id(ctx_.identity().raft_address), plan.term, meta}, old,
                           std::move(state), [this](const Status& installed) {
                             if (ctx_.failed() || installed.code() == Code::kCancelled) return;
                             installed.ok() ? adopt_recovered_id() : node_.stop_for(installed);
                           });
}

// The state comes before the id, so a crash between the two leaves this for the next start.
void ClusterRecovery::adopt_recovered_id() {
  const std::vector<wire::ClusterId>& recoveries = ctx_.membership().recoveries();
  if (is_recovered_from(recoveries, ctx_.identity().cluster)) follow(recoveries.back());
}

// API plugins may keep the cluster id, so a new one needs a restart.
void ClusterRecovery::follow(const wire::ClusterId& cluster) {
  if (ctx_.failed()) return;
  Identity next = ctx_.identity();
  next.cluster = cluster;
  if (Status s = ctx_.ports().observer->save_identity(next); !s.ok()) return node_.stop_for(s);
  node_.stop_for({Code::kEnd, "the node restarts, because its cluster was recovered"});
}

}  // namespace kvstore::node
