#include "node/keyspaces/keyspace_survey.hpp"

#include <algorithm>
#include <charconv>
#include <utility>

#include <kvstore/sdk/text/json.hpp>

#include <nlohmann/json.hpp>

#include "node/keyspaces/keyspace_settings.hpp"

namespace kvstore::node {
namespace {

constexpr uint64_t kSurveyTimeoutMs = 500;

}  // namespace

void Survey::add(raft::NodeId node, const std::string& response) {
  auto json = sdk::parse_json<nlohmann::json>(response);
  if (!json.is_object() || !json["version"].is_number_unsigned() || !json["replicas"].is_object())
    return;
  versions_[node] = json["version"];
  for (auto& [key, replica] : json["replicas"].items()) {
    if (!replica.is_object() || !replica["state"].is_string() ||
        !replica["term"].is_number_unsigned())
      continue;
    raft::NodeId id;
    std::from_chars(key.data(), key.data() + key.size(), id.value);
    replicas_[id] = {replica["state"], replica["term"], replica["leads"] == true};
  }
}

bool Survey::all_know(uint64_t version) const {
  return std::ranges::all_of(versions_, [&](const auto& node) { return node.second >= version; });
}

bool Survey::is_serving(const Keyspace& keyspace) const {
  return leader_of(keyspace) != nullptr &&
         std::ranges::all_of(keyspace.replicas, [this](const ReplicaInfo& replica) {
           return replicas_.contains(replica.id) || !versions_.contains(replica.node);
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
  if (replica.leaving) return "leaving";
  if (members.find(replica.node) == nullptr) return "lost";
  if (!versions_.contains(replica.node)) return "unreachable";
  const auto found = replicas_.find(replica.id);
  return found == replicas_.end() ? "joining" : found->second.state;
}

nlohmann::ordered_json Survey::describe(const Keyspace& keyspace, const Membership& members) const {
  auto replicas = nlohmann::ordered_json::array();
  bool is_degraded = false;
  bool is_moving = false;
  for (const ReplicaInfo& replica : keyspace.replicas) {
    const std::string state = state_of(replica, members);
    is_degraded = is_degraded || state == "lost" || state == "unreachable";
    is_moving = is_moving || state == "joining" || state == "leaving";
    replicas.push_back({{"node_id", replica.node_name}, {"state", state}});
  }
  const ReplicaInfo* leader = leader_of(keyspace);
  const char* status = is_moving ? "moving" : "ok";
  if (is_degraded) status = "degraded";
  if (leader == nullptr) status = "unavailable";
  nlohmann::ordered_json out{{"name", keyspace.name},
                             {"group", keyspace.group},
                             {"cluster_id", cluster_id_text(keyspace.cluster)},
                             {"status", status},
                             {"leader", nullptr},
                             {"preferred_leader", keyspace.preferred_leader().node_name},
                             {"replicas", std::move(replicas)}};
  if (leader != nullptr) out["leader"] = leader->node_name;
  describe_settings(keyspace, &out);
  return out;
}

void take_survey(const Context& ctx, const LocalReplicas& local, Forwarder* forwarder,
                 uint64_t deadline_ms, std::function<void(const Survey&)> done) {
  struct Inquiry {
    std::function<void(const Survey&)> done;
    size_t outstanding;
    Survey survey = {};
  };
  const std::vector<MemberInfo> members = ctx.membership().members();
  if (members.empty()) return done(Survey());
  const auto inquiry = std::make_shared<Inquiry>(Inquiry{std::move(done), members.size()});
  for (const MemberInfo& member : members) {
    auto ask = std::make_unique<Control>();
    ask->verb = kLocalReplicasVerb;
    ask->may_forward = false;
    ask->deadline_ms = std::min(deadline_ms, ctx.now_ms() + kSurveyTimeoutMs);
    ask->done = Completion<ControlOutcome>([inquiry, node = member.id](ControlOutcome&& outcome) {
      inquiry->survey.add(node, outcome.json);
      if (--inquiry->outstanding == 0) inquiry->done(inquiry->survey);
    });
    if (member.id == ctx.identity().id) {
      local.describe(std::move(ask));
    } else {
      forwarder->ask_member(member.id, std::move(ask));
    }
  }
}

}  // namespace kvstore::node
