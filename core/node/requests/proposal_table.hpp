// Proposals of this node that are in its log and not yet applied.
#pragma once

#include <cstdint>
#include <deque>
#include <utility>
#include <vector>

#include "node/requests.hpp"
#include "raft/raft_log.hpp"

namespace kvstore::node {

// Removes the proposals that are past their deadline and fails them as not committed.
void fail_expired(std::vector<ProposalPtr>* proposals, uint64_t now_ms);

class ProposalTable {
 public:
  ~ProposalTable();

  // `id` is above every id added before that is still in the log. With its `command`, the proposal
  // can be retried if it is displaced.
  void add(raft::LogId id, ProposalPtr proposal, SharedBytes command = {});

  // Call before a committed entry is applied. Returns its proposal if this node made it. Proposals
  // displaced by a committed entry of another term fail as not committed, unless they can be
  // retried. The table keeps the returned proposal until on_applied(), to enforce its deadline.
  CommittedPtr commit(raft::LogId id);
  // Call after commit(). Returns the displaced proposals that can be retried, with their commands.
  std::vector<ProposalPtr> take_displaced() { return std::exchange(displaced_, {}); }
  void on_applied(raft::Index applied);

  // Call when a snapshot replaces the log up to `upto`. Those proposals fail with an unknown
  // outcome.
  void fail_up_to(raft::Index upto);
  // Fails proposals that are past their deadline, with an unknown outcome.
  void expire(uint64_t now_ms);
  void fail_all(Code code, const char* message);

  size_t size() const { return pending_.size() + committed_.size(); }

 private:
  struct Pending {
    raft::LogId id;
    ProposalPtr proposal;  // null once expired
    SharedBytes command;
  };
  struct BeingApplied {
    raft::Index index;
    CommittedPtr proposal;
  };
  std::deque<Pending> pending_;         // ascending index
  std::deque<BeingApplied> committed_;  // ascending index, all below pending_
  std::vector<ProposalPtr> displaced_;
  uint64_t next_expiry_ms_ = UINT64_MAX;
};

}  // namespace kvstore::node
