#include "node/requests/level_check.hpp"

#include <algorithm>
#include <string>

#include <fmt/format.h>

namespace kvstore::node {

std::vector<MemberLevel> LevelCheck::members() const {
  const Identity& self = ctx_.identity();
  std::vector<MemberLevel> out{{self.name, self.version_max, self.holds_level, true}};
  for (const MemberInfo& member : ctx_.membership().members()) {
    if (member.id == self.id) continue;
    const PeerInfo* peer = peers_.find(member.id);
    if (peer == nullptr || peer->handshake.node != member.id.value) {
      out.push_back({member.name});
    } else {
      out.push_back(
          {member.name, peer->handshake.version_max, peer->handshake.holds_level, peer->connected});
    }
  }
  return out;
}

std::vector<std::string> LevelCheck::holders() const {
  std::vector<std::string> names;
  for (const MemberLevel& member : members()) {
    if (member.holds) names.push_back(member.name);
  }
  return names;
}

Status LevelCheck::check_level(uint32_t level) const {
  if (level <= std::max(ctx_.applied().feature_level, kv::kFeatureLevelFloor)) return Status();
  std::vector<std::string> old, unknown;
  for (const MemberLevel& member : members()) {
    if (member.level_max < level) (member.level_max == 0 ? unknown : old).push_back(member.name);
  }
  if (!old.empty()) {
    return {Code::kUnsupported,
            fmt::format("this request needs feature level {}, and the cluster has level {}: "
                        "upgrade {}",
                        level, ctx_.applied().feature_level, fmt::join(old, ", "))};
  }
  if (!ctx_.leads()) return Status();  // let the leader decide
  if (const auto names = holders(); !names.empty()) {
    return {Code::kUnsupported,
            fmt::format("this request needs feature level {}, and the cluster has level {}, which "
                        "is held by {}: run 'kvstore-client feature-level raise'",
                        level, ctx_.applied().feature_level, fmt::join(names, ", "))};
  }
  if (!unknown.empty()) {
    return {Code::kUnsupported,
            fmt::format("this request needs feature level {}, and the cluster has level {} until "
                        "these members connect: {}",
                        level, ctx_.applied().feature_level, fmt::join(unknown, ", "))};
  }
  return {Code::kBusy, fmt::format("the cluster is being raised to feature level {}", level)};
}

// Checks that every member understands the command and can receive it. An entry that a member
// cannot receive would block all later entries for that member.
Status LevelCheck::check_supported(const Proposal& proposal) const {
  const uint64_t bytes = proposal.command.size();
  if (bytes > ctx_.options().payload_bytes_max()) {
    return {Code::kInvalid, fmt::format("the request is {} bytes, but nodes accept at most {}",
                                        bytes, ctx_.options().payload_bytes_max())};
  }
  return check_level(proposal.level);
}

void LevelCheck::refuse_unsupported(std::vector<ProposalPtr>* proposals,
                                    std::vector<ProposalPtr>* deferred) const {
  std::erase_if(*proposals, [&](ProposalPtr& proposal) {
    const Status supported = check_supported(*proposal);
    if (supported.ok()) return false;
    if (deferred != nullptr && supported.code() != Code::kInvalid)
      deferred->push_back(std::move(proposal));
    else
      proposal->fail(supported.code(), supported.message(), Committed::kNo);
    return true;
  });
}

}  // namespace kvstore::node
