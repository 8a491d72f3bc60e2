#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/log.hpp"
#include "node/json_bytes.hpp"
#include "node/node.hpp"

namespace kvstore::node {
namespace {

using nlohmann::json;
using nlohmann::ordered_json;

// How long a follower waits for the leader's member list before it responds with its own.
constexpr uint64_t kProgressTimeoutMs = 500;
// A missing leader is logged after this long. A normal leader change takes less.
constexpr uint64_t kNoLeaderLogMs = 5'000;
// A voter counts as silent once it has ignored several elections, which are two to four
// read_retry_ms apart.
constexpr uint64_t kSilentRetries = 12;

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
  ordered_json members = ordered_json::parse(text, nullptr, /*allow_exceptions=*/false);
  const auto is_member = [](const ordered_json& entry) {
    return entry.is_object() && (!entry.contains("id") || entry["id"].is_string());
  };
  const bool valid = members.is_array() && std::all_of(members.begin(), members.end(), is_member);
  return valid ? members : nullptr;
}

bool is_required(const ordered_json& check) {
  return check.value("required", true);
}

}  // namespace

// Returns why writes are delayed, or "" if they are not.
std::string Node::slow_disk() const {
  if (raft_->disk_stalled()) return "a log write is stalled";
  const uint64_t delay_ms = apply_delay_.oldest_ms(ports_.clock->now_ms());
  if (delay_ms < options_.apply_delay_ms_max) return "";
  return fmt::format("the state store is slow: committed entries have waited {} ms to be applied",
                     delay_ms);
}

// Describes the voters that prevent an election, with the remedy. Returns "" if there is a quorum.
std::string Node::missing_quorum() const {
  const raft::Configuration& configuration = raft_->configuration();
  const std::vector<raft::NodeId> reverted = raft_->reverted_members();
  // A hung process keeps its connection open. It is detected when it ignores repeated vote
  // requests.
  const bool asks =
      raft_->role() == raft::Role::kPreCandidate || raft_->role() == raft::Role::kCandidate;
  const uint64_t now_ms = ports_.clock->now_ms();
  const auto takes_part = [&](const PeerInfo* peer) {
    return peer != nullptr && peer->connected &&
           (!asks || now_ms - peer->heard_ms < kSilentRetries * options_.read_retry_ms);
  };
  size_t reached = 0;
  std::set<std::string> silent, outdated;
  for (const raft::Member& member : configuration.members) {
    if (!member.voter) continue;
    const MemberInfo* info = membership_.find(member.id);
    const std::string name = info != nullptr ? info->name : id_text(member.id);
    const PeerInfo* peer = peers_.find(member.id);
    if (std::find(reverted.begin(), reverted.end(), member.id) != reverted.end()) {
      outdated.insert(name);
    } else if (member.id == identity_.id || takes_part(peer)) {
      ++reached;
    } else {
      silent.insert(name);
    }
  }
  if (reached >= configuration.quorum()) return "";
  std::string text = fmt::format("{} of {} voters reachable", reached, configuration.voter_count());
  if (!outdated.empty())
    text += fmt::format("; not counting {} (restored from an old copy of the disk)",
                        fmt::join(outdated, ", "));
  if (!silent.empty())
    text += fmt::format("; no response from {}. Restart them", fmt::join(silent, ", "));
  return text +
         ". If their disks are lost, save this node's data ('kvstore-client snapshot save FILE "
         "--consistency stale') and restore it into a new cluster";
}

Node::MissingLeader Node::missing_leader() const {
  if (raft_->leader()) return {};
  if (!no_cluster_.empty())
    return {bootstrap_.takes_part() ? "bootstrap" : "membership", no_cluster_};
  if (!peers_.refusal().empty())
    return {"membership", "a peer rejected this node: " + peers_.refusal()};
  if (std::string quorum = missing_quorum(); !quorum.empty()) return {"replication", quorum};
  return {"leader", "no leader is known"};
}

void Node::log_missing_leader(const std::string& why, uint64_t now_ms) {
  if (why != no_leader_) {
    no_leader_ = why;
    no_leader_since_ms_ = now_ms;
    no_leader_logged_ = false;
  }
  if (why.empty() || no_leader_logged_ || now_ms - no_leader_since_ms_ < kNoLeaderLogMs) return;
  no_leader_logged_ = true;
  KVS_LOG(kWarn, "node", "no leader: {}", why);
}

void Node::control_health(ControlPtr control) {
  ordered_json checks;
  const MissingLeader missing = missing_leader();
  const auto report = [&](const std::string& name, const std::string& problem,
                          const std::string& fine = "ok") {
    const std::string& why = name == missing.check ? missing.why : problem;
    checks[name] = {{"ok", why.empty()}, {"message", why.empty() ? fine : why}};
  };
  report("storage", failed() ? failure_.message() : "");
  report("cluster", foreign_);
  report("bootstrap", "");
  const bool member = raft_->configuration().find(identity_.id) != nullptr;
  report("membership", member ? "" : "not a member of a cluster", "member");
  report("disk", slow_disk());
  report("replication", raft_->reverted()
                            ? "this node lost entries that it had acknowledged (restored from an "
                              "old copy of its disk?) and does not count toward a quorum: remove "
                              "it, empty its data directory and add it again"
                            : "");
  report("space", space_low_ ? fmt::format("{} MiB are free, less than limits.disk_reserve_bytes",
                                           free_bytes_ >> 20)
                             : "");
  // A node that is low on space still serves reads and deletes, so it stays ready.
  checks["space"]["required"] = false;
  const bool has_leader = raft_->leader() && (!leads() || raft_->leader_ready());
  const MemberInfo* leader = membership_.find(raft_->leader());
  report("leader", has_leader ? "" : "no leader is known",
         leader != nullptr ? leader->name : "known");
  report("serving", draining_ ? "shutting down" : "");

  bool ok = true;
  std::string reasons;
  for (const auto& [name, check] : checks.items()) {
    if (check["ok"].get<bool>() || !is_required(check)) continue;
    ok = false;
    reasons += (reasons.empty() ? "" : "; ") + name + ": " + check["message"].get<std::string>();
  }
  ordered_json out;
  out["status"] = !ok ? "unavailable" : space_low_ ? "degraded" : "ok";
  out["node_id"] = identity_.name;
  out["role"] = role_name(raft_->role());
  out["checks"] = std::move(checks);
  control->finish(ok ? Code::kOk : Code::kUnreachable, reasons, text_of(out));
}

// Returns the members and admissions known to this node. The leader adds their progress.
ordered_json Node::members_json() const {
  std::map<raft::NodeId, json> progress;
  const uint64_t last = raft_->log().last().index.value;
  const auto add = [&](raft::NodeId id, uint64_t match, bool healthy, const char* state,
                       bool space_low) {
    progress[id] = {{"match_index", match},
                    {"lag", last - std::min(last, match)},
                    {"healthy", healthy},
                    {"state", state},
                    {"space_low", space_low}};
  };
  if (leads()) add(identity_.id, raft_->durable_index().value, true, "replicate", space_low_);
  for (const raft::PeerStatus& peer : raft_->peers()) {
    add(peer.id, peer.match.value, peer.recently_active && !peer.reverted,
        peer.reverted ? "reverted" : state_name(peer.state), peer.space_low);
  }
  const auto add_problem = [this](ordered_json* entry) {
    if (!leads()) return;
    const Obstacle obstacle = obstacle_of(entry->value("node_id", ""));
    if (obstacle) (*entry)["problem"] = obstacle.reason;
  };
  ordered_json members = ordered_json::array();
  for (const MemberInfo& m : membership_.members()) {
    ordered_json entry{{"node_id", m.name}, {"id", id_text(m.id)}, {"address", m.address}};
    entry["role"] = raft_->configuration().is_voter(m.id) ? "voter" : "learner";
    entry["is_leader"] = m.id == raft_->leader();
    if (auto it = progress.find(m.id); it != progress.end()) entry.update(it->second);
    add_problem(&entry);
    members.push_back(std::move(entry));
  }
  for (const Admission& a : membership_.admissions()) {
    ordered_json entry{
        {"node_id", a.name}, {"address", a.address}, {"role", "pending"}, {"is_leader", false}};
    add_problem(&entry);
    members.push_back(std::move(entry));
  }
  return members;
}

void Node::control_status(ControlPtr control) {
  raft::NodeId leader = raft_->leader();
  const PeerInfo* peer = peers_.find(leader);
  if (!leader || peer == nullptr || !peer->connected) {
    control->finish(Code::kOk, {}, status_json(""));
    return;
  }
  uint64_t now_ms = ports_.clock->now_ms();
  auto ask = std::make_unique<Control>();
  ask->verb = "cluster.members";
  ask->deadline_ms = std::min(control->deadline_ms, now_ms + kProgressTimeoutMs);
  auto shared = std::make_shared<ControlPtr>(std::move(control));
  ask->done = Completion<ControlOutcome>([this, shared](ControlOutcome&& outcome) {
    (*shared)->finish(Code::kOk, {}, status_json(outcome.json));
  });
  forward(std::move(ask));
}

// `leaders_members` is the leader's response to cluster.members, or empty if there is none.
std::string Node::status_json(const std::string& leaders_members) const {
  ordered_json out;
  out["cluster_name"] = options_.cluster_name;
  out["cluster_id"] = identity_.joined() ? cluster_id_text(identity_.cluster) : "";
  ordered_json node;
  node["node_id"] = identity_.name;
  node["id"] = id_text(identity_.id);
  node["role"] = role_name(raft_->role());
  node["address"] = identity_.raft_address;
  node["api_addresses"] = ordered_json::object();
  for (const auto& [api, address] : identity_.api_addresses) node["api_addresses"][api] = address;
  json info = json::parse(options_.node_info_json, nullptr, /*allow_exceptions=*/false);
  if (info.is_object()) node.update(info);
  out["node"] = std::move(node);

  raft::NodeId leader = raft_->leader();
  out["leader"] = nullptr;
  const PeerInfo* peer = peers_.find(leader);
  const wire::Hello hello = leader && peer != nullptr ? peer->hello : wire::Hello();
  // A joining node knows its leader before it knows any member.
  const MemberInfo* member = membership_.find(leader);
  if (member != nullptr || hello.node != 0) {
    const auto& apis = leader == identity_.id ? identity_.api_addresses : hello.api_addresses;
    out["leader"] = {{"node_id", member != nullptr ? member->name : hello.name},
                     {"id", id_text(leader)},
                     {"address", member != nullptr ? member->address : hello.raft_address}};
    if (!apis.empty()) out["leader"]["api_address"] = apis.front().second;
  }
  out["term"] = raft_->term().value;
  out["commit_index"] = raft_->commit_index().value;
  out["applied_index"] = raft_->applied_index().value;
  out["first_index"] = raft_->log().first_index().value;
  out["last_index"] = raft_->log().last().index.value;
  out["revision"] = applied_.revision;
  out["feature_level"] = applied_.feature_level;
  ordered_json members = parse_members(leaders_members);
  const bool from_leader = leads() || !members.is_null();
  if (members.is_null()) members = members_json();
  for (ordered_json& entry : members) {
    const std::string id = entry.value("id", "");
    const auto describe = [&](raft::NodeId who, const std::vector<std::string>& plugins,
                              uint32_t version_max) {
      if (id != id_text(who)) return;
      entry["plugins"] = plugins_json(plugins);
      entry["feature_level_max"] = version_max;
    };
    describe(identity_.id, identity_.plugins, identity_.version_max);
    peers_.each([&](const wire::Hello& other) {
      describe({other.node}, other.plugins, other.version_max);
    });
  }
  out["members"] = std::move(members);
  out["source"] = from_leader ? "leader" : "local";
  if (const std::string why = missing_leader().why; !why.empty()) out["problem"] = why;
  return text_of(out);
}

}  // namespace kvstore::node
