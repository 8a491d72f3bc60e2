#include "node/members/level_raiser.hpp"

#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/log.hpp"
#include "node/arguments.hpp"

namespace kvstore::node {
namespace {

constexpr uint64_t kRaiseDeadlineMs = 60'000;

}  // namespace

void LevelRaiser::maybe_raise() {
  if (!ctx_.leads() || ctx_.draining() || proposed_ != 0) return;
  if (ctx_.applied().feature_level >= ctx_.options().feature_level_max) return;
  const bool is_held = !check_.holders().empty() && !cluster_is_new();
  const uint32_t level = std::max(is_held ? 0 : supported_by_all(), kv::kFeatureLevelFloor);
  if (level <= ctx_.applied().feature_level) return;
  KVS_LOG(kInfo, "node", "every member supports feature level {}: raising it from {}", level,
          ctx_.applied().feature_level);
  proposed_ = level;
  proposer_.propose(kv::RaiseLevel{level}, ctx_.now_ms() + kRaiseDeadlineMs,
                    [this](ProposalOutcome&& outcome) {
                      // On success, on_applied() resets it.
                      if (outcome.code != Code::kOk) proposed_ = 0;
                    });
}

void LevelRaiser::raise(ControlPtr control) {
  const Arguments args(control->json);
  if (Status s = args.first_error(); !s.ok()) return control->fail(s);
  const uint32_t previous = ctx_.applied().feature_level;
  const uint32_t level = std::ranges::max(check_.members(), {}, &MemberLevel::level_max).level_max;
  const std::string response =
      nlohmann::ordered_json{{"feature_level", level}, {"previous", previous}}.dump();
  if (level == previous) return control->finish(Code::kOk, {}, response);
  if (Status s = check_members(level); !s.ok()) return control->fail(s);
  if (proposed_ != 0) {
    return control->fail(
        {Code::kBusy, fmt::format("the cluster is being raised to feature level {}", proposed_)});
  }
  KVS_LOG(kInfo, "node", "raising the feature level from {} to {} on request", previous, level);
  proposed_ = level;
  proposer_.propose_for(std::move(control), kv::RaiseLevel{level},
                        [this, response](ControlPtr call, const ProposalOutcome& outcome) {
                          if (outcome.code == Code::kOk)
                            return call->finish(Code::kOk, {}, response);
                          proposed_ = 0;
                          proposer_.fail_or_redirect(std::move(call), outcome);
                        });
}

// Returns CONFLICT unless every member is connected and supports `level`.
Status LevelRaiser::check_members(uint32_t level) const {
  std::vector<std::string> problems;
  for (const MemberLevel& member : check_.members()) {
    if (!member.connected) {
      problems.push_back(fmt::format("'{}' is not connected: start or remove it", member.name));
    } else if (member.level_max < level) {
      problems.push_back(
          fmt::format("'{}' supports at most {}: upgrade it", member.name, member.level_max));
    }
  }
  if (problems.empty()) return Status();
  return {Code::kConflict, fmt::format("cannot raise the feature level to {}: {}", level,
                                       fmt::join(problems, "; "))};
}

void LevelRaiser::on_applied() {
  const uint32_t level = ctx_.applied().feature_level;
  if (level >= proposed_) proposed_ = 0;
  if (ctx_.identity().version_min >= level) return;
  KVS_LOG(kInfo, "node", "the cluster has feature level {}", level);
  ctx_.mutable_identity().version_min = level;
  view_.publish();
}

// Returns the highest level that every member supports. A disconnected member may be downgraded
// before it returns, so it is assumed to support only the current level. A new cluster ignores
// disconnected members, because one dead node must not delay the first command.
uint32_t LevelRaiser::supported_by_all() const {
  const bool is_new = cluster_is_new();
  uint32_t level = ctx_.identity().version_max;
  for (const MemberLevel& member : check_.members()) {
    if (member.connected) {
      level = std::min(level, member.level_max);
    } else if (!is_new) {
      return ctx_.applied().feature_level;
    }
  }
  return level;
}

// Returns true if the log contains only the first configuration and no-ops.
bool LevelRaiser::cluster_is_new() const {
  const raft::RaftLog& log = ctx_.raft().log();
  if (ctx_.applied().newest_time_ms != 0 || log.base().index != raft::Index{0}) return false;
  // Each leader begins with a no-op, so any other entry has the term of the one before it.
  for (uint64_t i = 2; i < log.last().index.value; ++i) {
    if (log.term_at(raft::Index{i}) == log.term_at(raft::Index{i + 1})) return false;
  }
  return true;
}

}  // namespace kvstore::node
