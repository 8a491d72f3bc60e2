#include "node/requests/proposal_table.hpp"

#include <algorithm>

namespace kvstore::node {
namespace {
constexpr const char* kDisplaced = "leadership was lost before the write was committed";
}

void fail_expired(std::vector<ProposalPtr>* proposals, uint64_t now_ms) {
  std::erase_if(*proposals, [&](ProposalPtr& proposal) {
    if (proposal->deadline_ms > now_ms) return false;
    proposal->fail(Code::kTimeout, "the request timed out before it could be proposed",
                   Committed::kNo);
    return true;
  });
}

ProposalTable::~ProposalTable() {
  fail_all(Code::kCancelled, "the node is stopping");
}

void ProposalTable::add(raft::LogId id, ProposalPtr proposal, SharedBytes command) {
  // Entries at or above this index were truncated from the log and replaced.
  while (!pending_.empty() && pending_.back().id.index >= id.index) {
    Pending lost = std::move(pending_.back());
    pending_.pop_back();
    if (lost.proposal) {
      lost.proposal->fail(Code::kIndeterminate,
                          "the outcome of the write is unknown: leadership changed",
                          Committed::kUnknown);
    }
  }
  next_expiry_ms_ = std::min(next_expiry_ms_, proposal->deadline_ms);
  pending_.push_back({id, std::move(proposal), std::move(command)});
}

CommittedPtr ProposalTable::commit(raft::LogId id) {
  // Terms never decrease along a log, so no entry of an earlier term can follow this one.
  while (!pending_.empty() &&
         (pending_.front().id.index <= id.index || pending_.front().id.term < id.term)) {
    Pending p = std::move(pending_.front());
    pending_.pop_front();
    if (p.id == id) {
      if (!p.proposal) return nullptr;
      auto committed = std::make_shared<CommittedProposal>(std::move(p.proposal));
      committed_.push_back({id.index, committed});
      return committed;
    }
    if (!p.proposal) continue;
    if (p.proposal->may_forward && p.command.size() != 0) {
      p.proposal->command = p.command.view();
      displaced_.push_back(std::move(p.proposal));
    } else {
      p.proposal->fail(Code::kNotLeader, kDisplaced, Committed::kNo);
    }
  }
  return nullptr;
}

void ProposalTable::on_applied(raft::Index applied) {
  while (!committed_.empty() && committed_.front().index <= applied) committed_.pop_front();
}

void ProposalTable::fail_up_to(raft::Index upto) {
  while (!pending_.empty() && pending_.front().id.index <= upto) {
    Pending p = std::move(pending_.front());
    pending_.pop_front();
    if (p.proposal) {
      p.proposal->fail(Code::kIndeterminate,
                       "the outcome of the write is unknown: a snapshot replaced the log",
                       Committed::kUnknown);
    }
  }
}

void ProposalTable::expire(uint64_t now_ms) {
  if (now_ms < next_expiry_ms_) return;
  next_expiry_ms_ = UINT64_MAX;
  for (Pending& p : pending_) {
    if (!p.proposal) continue;
    if (p.proposal->deadline_ms <= now_ms) {
      ProposalPtr expired = std::move(p.proposal);
      p.command = {};
      expired->fail(Code::kIndeterminate,
                    "the write was not committed in time; it may still take effect",
                    Committed::kUnknown);
    } else {
      next_expiry_ms_ = std::min(next_expiry_ms_, p.proposal->deadline_ms);
    }
  }
  for (const BeingApplied& c : committed_) {
    if (c.proposal->deadline_ms() <= now_ms) {
      c.proposal->fail_unknown(
          "the write is committed but was not applied in time; it may still "
          "take effect");
    } else {
      next_expiry_ms_ = std::min(next_expiry_ms_, c.proposal->deadline_ms());
    }
  }
}

void ProposalTable::fail_all(Code code, const char* message) {
  std::deque<Pending> all = std::exchange(pending_, {});
  for (Pending& p : all) {
    if (p.proposal) p.proposal->fail(code, message, Committed::kUnknown);
  }
  for (const BeingApplied& c : std::exchange(committed_, {})) c.proposal->fail_unknown(message);
}

}  // namespace kvstore::node
