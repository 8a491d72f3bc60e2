#include "node/status/health.hpp"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/log.hpp"
#include "kv/mirror/state.hpp"
#include "node/json_bytes.hpp"

namespace kvstore::node {
namespace {

using nlohmann::ordered_json;

// A missing leader is logged after this long. A normal leader change takes less.
constexpr uint64_t kNoLeaderLogMs = 5'000;
// A voter counts as silent once it has ignored several elections, which are two to four
// read_retry_ms apart.
constexpr uint64_t kSilentRetries = 12;
// Messages of a leader that has stopped may still arrive for a moment.
constexpr uint64_t kLateMessageMs = 500;

bool is_required(const ordered_json& check) {
  return check.value("required", true);
}

// Returns "" unless an alarm of this kind is active.
std::string alarm_message(const kv::Alarms& alarms, kv::Alarm::Kind kind) {
  const auto found = std::ranges::find(alarms, kind, &kv::Alarm::kind);
  return found == alarms.end() ? "" : kv::check_growth({*found}).message();
}

// Members without files still respond to their leader, but store nothing.
std::string lost_majority(const Context& ctx) {
  const raft::Configuration& configuration = ctx.raft().configuration();
  std::vector<std::string> names;
  size_t working = 0;
  for (const MemberInfo& member : ctx.membership().members()) {
    if (!configuration.is_voter(member.id)) continue;
    ctx.integrity().lacks_files(member.name) ? names.push_back(member.name) : void(++working);
  }
  if (names.empty() || working >= configuration.quorum()) return "";
  return fmt::format("the files of {} are gone, so no write succeeds: stop them, and follow {}",
                     fmt::join(names, " and "), ctx.supervisor().advice().lost_quorum);
}

}  // namespace

void Health::check(ControlPtr control) const {
  ordered_json checks;
  const MissingLeader missing = missing_leader();
  const auto report = [&](const std::string& name, const std::string& problem,
                          const std::string& fine = "ok") {
    const std::string& why = name == missing.check ? missing.why : problem;
    checks[name] = {{"ok", why.empty()}, {"message", why.empty() ? fine : why}};
  };
  report("storage", ctx_.failed() ? ctx_.failure().message() : ctx_.integrity().lost_files);
  report("cluster", "");  // the supervisor may fail these two
  report("bootstrap", "");
  const bool member =
      ctx_.is_host_only() || ctx_.raft().configuration().find(ctx_.identity().id) != nullptr;
  report("membership", member ? "" : "not a member of a cluster", "member");
  report("disk", slow_disk());
  report("replication", ctx_.raft().reverted()
                            ? "this node lost entries that it had acknowledged (restored from an "
                              "old copy of its disk?) and does not count toward a quorum: " +
                                  ctx_.supervisor().advice().reverted
                            : "");
  for (const std::string& why : {one_way_link(), lost_majority(ctx_)}) {
    if (!why.empty()) report("replication", why);
  }
  if (const auto& role = ctx_.applied().mirror; role && !role->check_readable().ok())
    report("fenced", role->check_readable().message());
  const std::string no_space = alarm_message(ctx_.applied().alarms, kv::Alarm::Kind::kNoSpace);
  report("space", reserve_.space_low() ? reserve_.shortage() : no_space);
  // A node that is low on space still serves reads and deletes, so it stays ready.
  checks["space"]["required"] = false;
  const auto warn = [&](const std::string& name, const std::string& problem) {
    if (problem.empty()) return;
    report(name, problem);
    checks[name]["required"] = false;
  };
  warn("corruption", alarm_message(ctx_.applied().alarms, kv::Alarm::Kind::kCorrupt));
  warn("integrity", ctx_.integrity().problem);
  warn("damage", ctx_.integrity().damage);
  warn("restart", ctx_.options().start_problem());
  if (ctx_.integrity().is_mending) report("repair", "it is copying its damaged state");
  if (ctx_.options().certificate_problem) {
    report("certificate", ctx_.options().certificate_problem());
    checks["certificate"]["required"] = false;
  }
  ctx_.supervisor().check_health(
      [&](const std::string& name, const std::string& problem, bool required) {
        report(name, problem);
        if (!required) checks[name]["required"] = false;
      });
  const bool has_leader = ctx_.raft().leader() && (!ctx_.leads() || ctx_.raft().leader_ready());
  const MemberInfo* leader = ctx_.membership().find(ctx_.raft().leader());
  if (!ctx_.is_host_only())
    report("leader", has_leader ? "" : "no leader is known",
           leader != nullptr ? leader->name : "known");
  const bool is_behind = has_leader && !ctx_.is_host_only() &&
                         (!reads_.has_caught_up() || ctx_.options().awaits_first_catch_up());
  report("catchup", is_behind ? "this node has started, and is catching up with the leader" : "");
  report("serving", ctx_.draining()                ? "shutting down"
                    : ctx_.options().is_starting() ? "starting its APIs"
                                                   : "");

  bool ok = true;
  bool degraded = false;
  std::string reasons;
  for (const auto& [name, check] : checks.items()) {
    if (check["ok"].get<bool>()) continue;
    degraded = true;
    if (!is_required(check)) continue;
    ok = false;
    reasons += (reasons.empty() ? "" : "; ") + name + ": " + check["message"].get<std::string>();
  }
  ordered_json out;
  out["status"] = !ok ? "unavailable" : degraded ? "degraded" : "ok";
  out["node_id"] = ctx_.identity().name;
  out["role"] = ctx_.is_host_only() ? "host" : role_name(ctx_.raft().role());
  out["checks"] = std::move(checks);
  if (!ctx_.identity().zone.name.empty()) out["zone"] = ctx_.identity().zone.name;
  control->finish(ok ? Code::kOk : Code::kUnreachable, reasons, text_of(out));
}

std::string Health::one_way_link() const {
  const raft::NodeId leader = ctx_.raft().leader();
  const PeerInfo* peer = ctx_.leads() ? nullptr : peers_.find(leader);
  if (peer == nullptr || peer->connected || peer->heard_ms <= reached_leader_ms_ + kLateMessageMs)
    return "";
  const MemberInfo* member = ctx_.membership().find(leader);
  const Dialed* dialed = peers_.dialed(leader);
  const bool is_refused = dialed != nullptr && !dialed->refused.ok();
  return fmt::format(
      "the leader '{}' reaches this node, but this node cannot connect to it at {}: {}",
      member != nullptr ? member->name : peer->handshake.name,
      member != nullptr ? ctx_.supervisor().address_of(*member) : peer->handshake.raft_address,
      is_refused ? dialed->refused.message() : "check its firewall, routes and name resolution");
}

std::string Health::alarms() const {
  return kv::check_growth(ctx_.applied().alarms).message();
}

void Health::log_alarms(const kv::Alarms& next) const {
  if (next == ctx_.applied().alarms) return;
  if (next.empty()) {
    KVS_LOG(kInfo, "node", "all alarms are cleared");
  } else {
    KVS_LOG(kError, "node", "{}", kv::check_growth(next).message());
  }
}

// Returns why writes are delayed, or "" if they are not.
std::string Health::slow_disk() const {
  if (ctx_.raft().disk_stalled()) return "a log write is stalled";
  const uint64_t delay_ms = apply_delay_.oldest_ms(ctx_.now_ms());
  if (delay_ms < ctx_.options().apply_delay_ms_max) return "";
  return fmt::format("the state store is slow: committed entries have waited {} ms to be applied",
                     delay_ms);
}

MissingLeader Health::missing_leader() const {
  if (ctx_.removed()) return {"membership", ctx_.supervisor().advice().removed};
  if (ctx_.raft().leader() || ctx_.is_host_only()) return {};
  MissingLeader missing = missing_members();
  if (missing.why.empty()) return {"leader", "no leader is known"};
  // A peer whose certificate this node refuses would otherwise appear only as unresponsive.
  const std::string tls = peers_.authentication_failure();
  if (missing.why.find(tls) == std::string::npos) missing.why = tls + "; " + missing.why;
  return missing;
}

// Explains why this node is not in contact with a quorum. `why` is empty if it is.
MissingLeader Health::missing_members() const {
  if (MissingLeader missing = ctx_.supervisor().missing_cluster(); !missing.why.empty())
    return missing;
  if (!peers_.refusal().empty())
    return {"membership", "a peer rejected this node: " + peers_.refusal()};
  return {"replication", missing_quorum()};
}

// Describes the voters that prevent an election, with the remedy. Returns "" if there is a quorum.
std::string Health::missing_quorum() const {
  const raft::Configuration& configuration = ctx_.raft().configuration();
  const std::vector<raft::NodeId> reverted = ctx_.raft().reverted_members();
  // A hung process keeps its connection open. It is detected when it ignores repeated vote
  // requests.
  const bool asks = ctx_.raft().role() == raft::Role::kPreCandidate ||
                    ctx_.raft().role() == raft::Role::kCandidate;
  const uint64_t now_ms = ctx_.now_ms();
  const auto takes_part = [&](const PeerInfo* peer) {
    return peer != nullptr && peer->connected &&
           (!asks || now_ms - peer->heard_ms < kSilentRetries * ctx_.options().read_retry_ms);
  };
  size_t reached = 0;
  std::set<std::string> silent, outdated, damaged, empty;
  for (const raft::Member& member : configuration.members) {
    if (!member.voter) continue;
    const MemberInfo* info = ctx_.membership().find(member.id);
    const std::string name = info != nullptr ? info->name : fmt::format("{:016x}", member.id.value);
    const PeerInfo* peer = peers_.find(member.id);
    if (std::find(reverted.begin(), reverted.end(), member.id) != reverted.end()) {
      outdated.insert(name);
    } else if (member.id == ctx_.identity().id || takes_part(peer)) {
      ++reached;
    } else if (ctx_.supervisor().runs_empty(member.id)) {
      empty.insert(name);
    } else {
      (ctx_.supervisor().awaits_repair(member.id) ? damaged : silent).insert(name);
    }
  }
  // A node that has just joined knows no voters yet.
  if (reached >= configuration.quorum() || configuration.voter_count() == 0) return "";
  std::string text = fmt::format("{} of {} voters reachable", reached, configuration.voter_count());
  if (!outdated.empty())
    text += fmt::format("; not counting {} (restored from an old copy of the disk)",
                        fmt::join(outdated, ", "));
  if (!damaged.empty())
    text += fmt::format("; damaged, and waiting for a majority: {}", fmt::join(damaged, ", "));
  if (!empty.empty())
    text += fmt::format("; running with an empty data directory: {}", fmt::join(empty, ", "));
  if (silent.empty()) return text + ". Follow " + ctx_.supervisor().advice().lost_quorum;
  text += fmt::format("; no response from {}. Restart them", fmt::join(silent, ", "));
  return text + ". If their disks are lost, follow " + ctx_.supervisor().advice().lost_quorum;
}

void Health::tick(uint64_t now_ms, const std::string& no_leader) {
  apply_delay_.observe(ctx_.raft().commit_index(), ctx_.applied().index, now_ms);
  if (ctx_.leads() || peers_.is_connected(ctx_.raft().leader())) reached_leader_ms_ = now_ms;
  log_missing_leader(no_leader, now_ms);
}

void Health::log_missing_leader(const std::string& why, uint64_t now_ms) {
  if (why != no_leader_) {
    no_leader_ = why;
    no_leader_since_ms_ = now_ms;
    no_leader_logged_ = false;
  }
  if (why.empty() || no_leader_logged_ || now_ms - no_leader_since_ms_ < kNoLeaderLogMs) return;
  no_leader_logged_ = true;
  KVS_LOG(kWarn, "node", "no leader: {}", why);
}

}  // namespace kvstore::node
