// The cluster's feature level: checks what the members support, and raises the level.
#include <algorithm>

#include <fmt/format.h>

#include "base/log.hpp"
#include "node/node.hpp"

namespace kvstore::node {
namespace {

constexpr uint64_t kRaiseDeadlineMs = 60'000;
// Entries of a new cluster are few and small.
constexpr uint64_t kNewLogBytesMax = 64 << 10;

void append(std::string* list, const std::string& item) {
  *list += (list->empty() ? "" : ", ") + item;
}

}  // namespace

// Returns true if the log contains only the first configuration and no-ops.
bool Node::cluster_is_new() const {
  const raft::RaftLog& log = raft_->log();
  if (applied_.newest_time_ms != 0 || log.base().index != raft::Index{0}) return false;
  const std::vector<raft::Entry> entries =
      log.cached(log.first_index(), log.last().index, kNewLogBytesMax);
  return !entries.empty() && entries.size() == log.last().index.value &&
         std::all_of(entries.begin() + 1, entries.end(),
                     [](const raft::Entry& e) { return e.kind == raft::EntryKind::kNoop; });
}

// Returns the highest level that every member supports. A disconnected member may be downgraded
// before it returns, so it is assumed to support only the current level. A new cluster ignores
// disconnected members, because one dead node must not delay the first command.
uint32_t Node::supported_by_all() const {
  const bool is_new = cluster_is_new();
  uint32_t level = options_.feature_level_max;
  for (const MemberInfo& member : membership_.members()) {
    if (member.id == identity_.id) continue;
    const PeerInfo* peer = peers_.find(member.id);
    if (peer != nullptr && peer->connected && peer->hello.node == member.id.value) {
      level = std::min(level, peer->hello.version_max);
    } else if (!is_new) {
      return applied_.feature_level;
    }
  }
  return level;
}

void Node::maybe_raise_level() {
  if (!leads() || draining_ || level_proposed_ != 0) return;
  if (applied_.feature_level >= options_.feature_level_max) return;
  const uint32_t level = supported_by_all();
  if (level <= applied_.feature_level) return;
  KVS_LOG(kInfo, "node", "every member supports feature level {}: raising it from {}", level,
          applied_.feature_level);
  level_proposed_ = level;
  propose_internal(kv::RaiseLevel{level}, ports_.clock->now_ms() + kRaiseDeadlineMs,
                   [this](ProposalOutcome&& outcome) {
                     // On success, on_level() resets it.
                     if (outcome.code != Code::kOk) level_proposed_ = 0;
                   });
}

void Node::on_level(uint32_t level) {
  if (level >= level_proposed_) level_proposed_ = 0;
  if (identity_.version_min >= level) return;
  KVS_LOG(kInfo, "node", "the cluster has feature level {}", level);
  identity_.version_min = level;
  limit_appends();
  publish_view();
}

// The largest command or result that every member of a cluster of this level can receive.
uint64_t Node::payload_bytes_max(uint32_t level) const {
  return (level == wire::kVersionMin ? options_.message_bytes_max_lowest_level
                                     : options_.message_bytes_max) -
         wire::kMessageHeadBytesMax;
}

// The configured size of appends may be above what older members accept.
void Node::limit_appends() {
  raft_->limit_appends(
      std::min(options_.raft.append_bytes_max, payload_bytes_max(applied_.feature_level)));
}

// Returns UNSUPPORTED if the cluster is below `level`. The message names the members responsible.
Status Node::check_level(uint32_t level) const {
  if (applied_.feature_level >= level) return Status::ok();
  std::string old, unknown;
  if (options_.feature_level_max < level) append(&old, identity_.name);
  for (const MemberInfo& member : membership_.members()) {
    if (member.id == identity_.id) continue;
    const PeerInfo* peer = peers_.find(member.id);
    if (peer == nullptr || peer->hello.node != member.id.value) {
      append(&unknown, member.name);
    } else if (peer->hello.version_max < level) {
      append(&old, member.name);
    }
  }
  if (!old.empty()) {
    return {Code::kUnsupported,
            fmt::format("this request needs feature level {}, and the cluster has level {}: "
                        "upgrade {}",
                        level, applied_.feature_level, old)};
  }
  if (!leads()) return Status::ok();  // let the leader decide
  if (!unknown.empty()) {
    return {Code::kUnsupported,
            fmt::format("this request needs feature level {}, and the cluster has level {} until "
                        "these members connect: {}",
                        level, applied_.feature_level, unknown)};
  }
  return {Code::kBusy, fmt::format("the cluster is being raised to feature level {}", level)};
}

// Checks that every member understands the command and can receive it. An entry that a member
// cannot receive would block all later entries for that member.
Status Node::check_supported(const Proposal& proposal) const {
  const uint64_t bytes = proposal.command.size();
  if (bytes > payload_bytes_max(options_.feature_level_max)) {
    return {Code::kInvalid, fmt::format("the request is {} bytes, but nodes accept at most {}",
                                        bytes, payload_bytes_max(options_.feature_level_max))};
  }
  return check_level(bytes > payload_bytes_max(wire::kVersionMin)
                         ? std::max(proposal.level, wire::kVersionMin + 1)
                         : proposal.level);
}

void Node::refuse_unsupported(std::vector<ProposalPtr>* proposals) {
  std::erase_if(*proposals, [this](ProposalPtr& proposal) {
    const Status supported = check_supported(*proposal);
    if (supported) return false;
    proposal->fail(supported.code(), supported.message(), Committed::kNo);
    return true;
  });
}

}  // namespace kvstore::node
