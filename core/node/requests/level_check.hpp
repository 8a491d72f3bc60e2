// Rejects requests that some member cannot understand or receive at the current feature level.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "node/context.hpp"
#include "node/members/peer_directory.hpp"

namespace kvstore::node {

// What a member has reported in its latest handshake.
struct MemberLevel {
  std::string name;
  uint32_t level_max = 0;  // 0: unknown
  bool holds = false;
  bool connected = false;
};

class LevelCheck {
 public:
  LevelCheck(const Context& ctx, const PeerDirectory& peers) : ctx_(ctx), peers_(peers) {}

  // Returns this node, followed by the other members.
  std::vector<MemberLevel> members() const;
  // Returns the names of the members that hold the level.
  std::vector<std::string> holders() const;
  // Returns UNSUPPORTED if the cluster is below `level`. The message names the members responsible.
  Status check_level(uint32_t level) const;
  // Fails and removes the proposals that need a higher level or are too large. If `deferred` is
  // given, those that need a higher level move there instead.
  void refuse_unsupported(std::vector<ProposalPtr>* proposals,
                          std::vector<ProposalPtr>* deferred = nullptr) const;

 private:
  Status check_supported(const Proposal& proposal) const;

  const Context& ctx_;
  const PeerDirectory& peers_;
};

}  // namespace kvstore::node
