#include "node/status/status_report.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "node/arguments.hpp"
#include "node/json_bytes.hpp"
#include "node/members/obstacle.hpp"
#include "node/requests/level_check.hpp"

namespace kvstore::node {
namespace {

using nlohmann::json;
using nlohmann::ordered_json;

// How long a node waits for the leader's member list and for the health of the members.
constexpr uint64_t kProgressTimeoutMs = 500;
// A connected member is reported as a problem after this long without a message.
constexpr uint64_t kSilentMemberMs = 5'000;

const char* state_name(raft::PeerStatus::State state) {
  switch (state) {
    case raft::PeerStatus::State::kProbe:
      return "probe";
    case raft::PeerStatus::State::kReplicate:
      return "replicate";
    case raft::PeerStatus::State::kSnapshot:
      return "snapshot";
  }
  return "unknown";
}

std::string id_text(raft::NodeId id) {
  return fmt::format("{:016x}", id.value);
}

ordered_json apis_json(const std::vector<std::pair<std::string, std::string>>& addresses) {
  ordered_json out = ordered_json::object();
  for (const auto& [api, address] : addresses) out[api] = address;
  return out;
}

void add_admission_id(const MemberInfo* member, ordered_json* out) {
  if (member != nullptr && member->admission_id)
    (*out)["admission_id"] = id_text(member->admission_id);
}

void add_zone(const wire::Zone& zone, ordered_json* out) {
  if (!zone.name.empty()) (*out)["zone"] = zone.name;
  if (zone.leader_rank != wire::Zone::kUnranked) (*out)["leader_rank"] = zone.leader_rank;
}

// Converts the "role=id/version" strings of a handshake to JSON objects.
ordered_json plugins_json(const std::vector<std::string>& plugins) {
  ordered_json out = ordered_json::array();
  for (const std::string& plugin : plugins) {
    const size_t equal = plugin.find('='), slash = plugin.rfind('/');
    if (equal == std::string::npos || slash == std::string::npos || slash < equal) continue;
    out.push_back({{"role", plugin.substr(0, equal)},
                   {"id", plugin.substr(equal + 1, slash - equal - 1)},
                   {"version", plugin.substr(slash + 1)}});
  }
  return out;
}

// Parses a member list from another node. Returns null if it is malformed.
ordered_json parse_members(const std::string& text) {
  ordered_json members = sdk::parse_json<ordered_json>(text);
  const auto is_member = [](const ordered_json& entry) {
    return entry.is_object() && (!entry.contains("id") || entry["id"].is_string());
  };
  const bool valid = members.is_array() && std::all_of(members.begin(), members.end(), is_member);
  return valid ? members : nullptr;
}

// Returns the status and the failed checks from a member's response to kMemberHealthVerb.
ordered_json health_summary(const std::string& response) {
  ordered_json health = sdk::parse_json<ordered_json>(response);
  ordered_json out{{"status", "unknown"}, {"checks", ordered_json::object()}};
  if (!health.is_object() || !health["status"].is_string() || !health["checks"].is_object())
    return out;
  out["status"] = health["status"];
  for (auto& [name, check] : health["checks"].items()) {
    if (check.is_object() && check["ok"] == false) out["checks"][name] = check;
  }
  return out;
}

void add_maintenance(const QuotaUsage& usage, const Context& ctx, ordered_json* out) {
  (*out)["earlier_compacted_revision"] = ctx.earlier_compaction();
  (*out)["quota"] = {{"bytes", usage.bytes}, {"bytes_max", usage.bytes_max}};
  ordered_json& list = (*out)["alarms"] = ordered_json::array();
  for (const kv::Alarm& alarm : ctx.applied().alarms)
    list.push_back({{"alarm", kv::alarm_name(alarm.kind)}, {"member", alarm.member}});
}

void add_levels(const LevelCheck& check, uint32_t level, ordered_json* out) {
  const auto oldest = std::ranges::min(check.members(), {}, &MemberLevel::level_max);
  (*out)["feature_level"] = level;
  (*out)["feature_level_max"] = std::max(level, oldest.level_max);
  (*out)["feature_level_held_by"] = check.holders();
}

}  // namespace

// One call of cluster.status, and the responses of other nodes. A failed request leaves its
// response empty.
struct StatusReport::Inquiry {
  ControlPtr control;
  size_t outstanding = 1;  // includes cluster_status(), because a request may complete at once
  bool with_maintenance = false;
  std::string leaders_members;
  std::map<std::string, std::string> health;  // by id_text()
};

void StatusReport::cluster_status(ControlPtr control) {
  Arguments args(control->json);
  const bool local = args.boolean("local").value_or(false);
  const bool with_health = args.boolean("health").value_or(false);
  const bool with_maintenance = args.boolean("maintenance").value_or(false);
  if (Status s = args.first_error(); !s.ok()) return control->fail(s);
  if (local && with_health)
    return control->fail(invalid_argument("'health' asks other nodes: omit 'local'"));
  const auto inquiry = std::make_shared<Inquiry>();
  inquiry->control = std::move(control);
  inquiry->with_maintenance = with_maintenance;
  const raft::NodeId leader = ctx_.raft().leader();
  if (!local && leader && peers_.is_connected(leader))
    forwarder_.forward(make_request(inquiry, "cluster.members", &inquiry->leaders_members));
  if (with_health) {
    for (const MemberInfo& member : ctx_.membership().members()) {
      ControlPtr ask =
          make_request(inquiry, kMemberHealthVerb, &inquiry->health[id_text(member.id)]);
      ask->may_forward = false;
      if (member.id == ctx_.identity().id) {
        health_.check(std::move(ask));
      } else {
        forwarder_.ask_member(member.id, std::move(ask));
      }
    }
  }
  count_response(inquiry.get());
}

// `response` must point into the inquiry.
ControlPtr StatusReport::make_request(const InquiryPtr& inquiry, const char* verb,
                                      std::string* response) const {
  auto on_response = [this, inquiry, response](ControlOutcome&& outcome) {
    *response = std::move(outcome.json);
    count_response(inquiry.get());
  };
  ControlPtr ask =
      own_request(Addressee::kCluster, verb, {},
                  std::min(inquiry->control->deadline_ms, ctx_.now_ms() + kProgressTimeoutMs),
                  std::move(on_response));
  ++inquiry->outstanding;
  return ask;
}

void StatusReport::count_response(Inquiry* inquiry) const {
  if (--inquiry->outstanding == 0) inquiry->control->finish(Code::kOk, {}, status_json(*inquiry));
}

void StatusReport::cluster_members(ControlPtr control) const {
  control->finish(Code::kOk, {}, text_of(members_json()));
}

std::string StatusReport::status_json(const Inquiry& inquiry) const {
  ordered_json out;
  out["cluster_name"] = ctx_.options().cluster_name;
  out["cluster_id"] = ctx_.identity().joined() ? cluster_id_text(ctx_.identity().cluster) : "";
  ordered_json node;
  node["node_id"] = ctx_.identity().name;
  node["id"] = id_text(ctx_.identity().id);
  node["role"] = ctx_.is_host_only() ? "host" : role_name(ctx_.raft().role());
  node["address"] = ctx_.identity().raft_address;
  node["api_addresses"] = apis_json(ctx_.identity().api_addresses);
  add_admission_id(ctx_.membership().find(ctx_.identity().id), &node);
  json info = sdk::parse_json<json>(ctx_.options().node_info_json);
  if (info.is_object()) node.update(info);
  add_zone(ctx_.identity().zone, &node);
  out["node"] = std::move(node);

  raft::NodeId leader = ctx_.raft().leader();
  out["leader"] = nullptr;
  const PeerInfo* peer = peers_.find(leader);
  const wire::Handshake handshake = leader && peer != nullptr ? peer->handshake : wire::Handshake();
  // A joining node knows its leader before it knows any member.
  const MemberInfo* member = ctx_.membership().find(leader);
  if (member != nullptr || handshake.node != 0) {
    const auto& apis =
        leader == ctx_.identity().id ? ctx_.identity().api_addresses : handshake.api_addresses;
    out["leader"] = {{"node_id", member != nullptr ? member->name : handshake.name},
                     {"id", id_text(leader)},
                     {"address", member != nullptr ? ctx_.supervisor().address_of(*member)
                                                   : handshake.raft_address}};
    if (!apis.empty()) out["leader"]["api_address"] = apis.front().second;
    add_admission_id(member, &out["leader"]);
  }
  out["term"] = ctx_.raft().term().value;
  out["commit_index"] = ctx_.raft().commit_index().value;
  out["applied_index"] = ctx_.raft().applied_index().value;
  out["first_index"] = ctx_.raft().log().first_index().value;
  out["last_index"] = ctx_.raft().log().last().index.value;
  out["last_term"] = ctx_.raft().log().last().term.value;
  out["revision"] = ctx_.applied().revision;
  out["compacted_revision"] = ctx_.applied().compacted_revision;
  out["db_bytes"] = state_bytes_;
  if (ctx_.options().verify_interval_ms != 0)
    out["verified_time_ms"] = ctx_.integrity().verified_time_ms;
  if (inquiry.with_maintenance) add_maintenance(quota_usage(), ctx_, &out);
  ctx_.supervisor().describe(&out);
  add_levels(LevelCheck(ctx_, peers_), ctx_.applied().feature_level, &out);
  ordered_json members = parse_members(inquiry.leaders_members);
  const bool from_leader = ctx_.leads() || !members.is_null();
  if (members.is_null()) members = members_json();
  for (ordered_json& entry : members) {
    const std::string id = entry.value("id", "");
    const auto describe = [&](raft::NodeId who, const std::vector<std::string>& plugins,
                              uint32_t version_max, const wire::Zone& zone) {
      if (id != id_text(who)) return;
      entry["plugins"] = plugins_json(plugins);
      entry["feature_level_max"] = version_max;
      add_zone(zone, &entry);
    };
    describe(ctx_.identity().id, ctx_.identity().plugins, ctx_.identity().version_max,
             ctx_.identity().zone);
    peers_.each([&](const wire::Handshake& other) {
      describe({other.node}, other.plugins, other.version_max, other.zone);
    });
    if (const auto asked = inquiry.health.find(id); asked != inquiry.health.end())
      entry["health"] = health_summary(asked->second);
  }
  out["members"] = std::move(members);
  out["source"] = from_leader ? "leader" : "local";
  if (!ctx_.integrity().worst().empty()) out["problem"] = ctx_.integrity().worst();
  if (const std::string why = health_.missing_leader().why; !why.empty()) out["problem"] = why;
  return text_of(out);
}

// A process that is suspended or overloaded keeps its connections open.
void StatusReport::explain_silence(const MemberInfo& member, ordered_json* entry) const {
  const PeerInfo* peer = peers_.find(member.id);
  if (peer == nullptr || peer->heard_ms == 0) return;
  const uint64_t silent_ms = ctx_.now_ms() - peer->heard_ms;
  (*entry)["silent_ms"] = silent_ms;
  if (entry->contains("problem") || silent_ms < kSilentMemberMs) return;
  (*entry)["problem"] = fmt::format("'{}' {}", member.name, ctx_.supervisor().advice().silent);
}

// Returns the members and admissions known to this node. The leader adds their progress.
ordered_json StatusReport::members_json() const {
  std::map<raft::NodeId, json> progress;
  const uint64_t last = ctx_.raft().log().last().index.value;
  const auto add = [&](raft::NodeId id, uint64_t match, bool healthy, const char* state,
                       bool space_low) {
    progress[id] = {{"match_index", match},
                    {"lag", last - std::min(last, match)},
                    {"healthy", healthy},
                    {"state", state},
                    {"space_low", space_low}};
  };
  if (ctx_.leads())
    add(ctx_.identity().id, ctx_.raft().durable_index().value, true, "replicate",
        reserve_.space_low());
  for (const raft::PeerStatus& peer : ctx_.raft().peers()) {
    add(peer.id, peer.match.value, peer.recently_active && !peer.reverted,
        peer.reverted ? "reverted" : state_name(peer.state), peer.space_low);
  }
  const auto add_problem = [this](ordered_json* entry) {
    if (!ctx_.leads()) return;
    const std::string name = entry->value("node_id", "");
    const Integrity& integrity = ctx_.integrity();
    const std::string damage =
        name == ctx_.identity().name ? integrity.worst() : integrity.problem_of(name);
    if (!damage.empty()) (*entry)["problem"] = damage;
    const Obstacle obstacle = obstacle_of(ctx_, peers_, name);
    if (obstacle) (*entry)["problem"] = obstacle.reason;
  };
  ordered_json members = ordered_json::array();
  for (const MemberInfo& m : ctx_.membership().members()) {
    ordered_json entry{
        {"node_id", m.name}, {"id", id_text(m.id)}, {"address", ctx_.supervisor().address_of(m)}};
    entry["role"] = role_of(m, ctx_.raft().configuration());
    entry["is_leader"] = m.id == ctx_.raft().leader();
    add_admission_id(&m, &entry);
    const raft::Member* role = ctx_.raft().configuration().find(m.id);
    if (role != nullptr && !role->voter && !role->auto_promote) entry["stays_learner"] = true;
    if (m.id == ctx_.identity().id) {
      entry["api_addresses"] = apis_json(ctx_.identity().api_addresses);
    } else if (const PeerInfo* peer = peers_.find(m.id)) {
      entry["api_addresses"] = apis_json(peer->handshake.api_addresses);
    }
    if (auto it = progress.find(m.id); it != progress.end()) entry.update(it->second);
    add_problem(&entry);
    if (m.host_only && ctx_.leads()) entry["healthy"] = !entry.contains("problem");
    if (!entry.value("healthy", true)) explain_silence(m, &entry);
    members.push_back(std::move(entry));
  }
  for (const Admission& a : ctx_.membership().admissions()) {
    ordered_json entry{{"node_id", a.name},
                       {"id", id_text(a.id ? a.id : provisional_id(a.name))},
                       {"address", a.address},
                       {"role", "pending"},
                       {"is_leader", false}};
    if (a.learner) entry["stays_learner"] = true;
    add_problem(&entry);
    members.push_back(std::move(entry));
  }
  return members;
}

}  // namespace kvstore::node
