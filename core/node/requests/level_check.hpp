// Rejects requests that some member cannot understand or receive at the current feature level.
#pragma once

#include <cstdint>
#include <vector>

#include "node/context.hpp"
#include "node/members/peer_directory.hpp"

namespace kvstore::node {

class LevelCheck {
 public:
  LevelCheck(const Context& ctx, const PeerDirectory& peers) : ctx_(ctx), peers_(peers) {}

  // Returns UNSUPPORTED if the cluster is below `level`. The message names the members responsible.
  Status check_level(uint32_t level) const;
  // Returns true if the state is still at revision 0, but the cluster's first command is expected
  // to create revision 1.
  bool first_revision_pending() const;
  // Fails and removes the proposals that need a higher level or are too large.
  void refuse_unsupported(std::vector<ProposalPtr>* proposals) const;

 private:
  Status check_supported(const Proposal& proposal) const;

  const Context& ctx_;
  const PeerDirectory& peers_;
};

}  // namespace kvstore::node
