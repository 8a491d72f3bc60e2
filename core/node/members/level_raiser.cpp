#include "node/members/level_raiser.hpp"

#include "base/log.hpp"

namespace kvstore::node {
namespace {

constexpr uint64_t kRaiseDeadlineMs = 60'000;

}  // namespace

void LevelRaiser::maybe_raise() {
  if (!ctx_.leads() || ctx_.draining() || proposed_ != 0) return;
  if (ctx_.applied().feature_level >= ctx_.options().feature_level_max) return;
  const uint32_t level = supported_by_all();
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
  uint32_t level = ctx_.options().feature_level_max;
  for (const MemberInfo& member : ctx_.membership().members()) {
    if (member.id == ctx_.identity().id) continue;
    const PeerInfo* peer = peers_.find(member.id);
    if (peer != nullptr && peer->connected && peer->handshake.node == member.id.value) {
      level = std::min(level, peer->handshake.version_max);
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
