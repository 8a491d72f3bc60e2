// History compaction: automatic on the leader, and on request.
#pragma once

#include "node/context.hpp"
#include "node/maintenance/history_retention.hpp"
#include "node/members/peer_directory.hpp"
#include "node/requests/disk_reserve.hpp"
#include "node/requests/proposer.hpp"

namespace kvstore::node {

class HistoryCompactor {
 public:
  HistoryCompactor(const Context& ctx, const PeerDirectory& peers, Proposer& proposer,
                   const DiskReserve& reserve);

  // The verbs admin.compact and admin.bump-revision.
  void compact(ControlPtr control);
  void bump_revision(ControlPtr control);

  // Proposes one command at a time: the next one waits until the previous one is applied locally.
  void maybe_compact();
  void on_applied();
  void on_limits_changed() { retention_.set_limits(ctx_.options().history); }
  void on_state_replaced() { retention_.reset(ctx_.applied()); }

 private:
  bool yields_to_a_member() const;

  const Context& ctx_;
  const PeerDirectory& peers_;
  Proposer& proposer_;
  const DiskReserve& reserve_;

  HistoryRetention retention_;
  uint64_t paused_until_ms_ = 0;
  bool compaction_proposed_ = false;
  uint64_t compacted_revision_ = 0, grace_from_ms_ = 0;
  bool quota_waits_ = false;  // for the end of the grace
};

}  // namespace kvstore::node
