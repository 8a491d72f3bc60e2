// Appends commands to the leader's log and tracks them until they are applied.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "node/context.hpp"
#include "node/requests/disk_reserve.hpp"
#include "node/requests/forwarder.hpp"
#include "node/requests/held_calls.hpp"
#include "node/requests/level_check.hpp"
#include "node/requests/log_clock.hpp"
#include "node/requests/proposal_table.hpp"

namespace kvstore::node {

class Proposer {
 public:
  Proposer(Context& ctx, const LevelCheck& level, DiskReserve& reserve, Forwarder& forwarder,
           HeldCalls& held);

  // Proposes a batch. Each proposal is appended, failed, or passed to the forwarder for a retry.
  void propose(std::vector<ProposalPtr> proposals);
  void propose(ProposalPtr proposal);
  // Proposes a command of the node itself. It is never forwarded. `done` runs on the executor.
  void propose(const kv::Command& command, uint64_t deadline_ms,
               std::function<void(ProposalOutcome&&)> done = nullptr);
  // Proposes a command with the caller of `control`, which `done` gets back on the executor. If the
  // node stops first, the request fails with INDETERMINATE and `done` is not called.
  void propose_for(ControlPtr control, const kv::Command& command,
                   std::function<void(ControlPtr, const ProposalOutcome&)> done);
  // Ends a verb whose proposal has failed, or passes it to the next leader.
  void fail_or_redirect(ControlPtr control, const ProposalOutcome& outcome);
  // See LogClock.
  uint64_t log_time_ms() { return log_clock_.read(ctx_.now_ms()); }
  // Returns true while a mirror's step that this leader appended is not applied.
  bool may_change_role() const;

  // Passes committed entries, with their proposals, to the state machine.
  void apply(std::vector<raft::Entry> committed);
  void on_applied();
  // Call when a snapshot has replaced the log up to `last`.
  void on_log_replaced(raft::Index last) { table_.fail_up_to(last); }
  void expire(uint64_t now_ms) { table_.expire(now_ms); }
  void fail_all(Code code, const std::string& message) { table_.fail_all(code, message.c_str()); }
  bool idle() const { return table_.size() == 0; }

 private:
  bool admit(std::vector<ProposalPtr>* proposals);
  ProposalPtr make_proposal(const kv::auth::Caller& caller, const kv::Command& command,
                            uint64_t deadline_ms, std::function<void(ProposalOutcome&&)> done);
  bool may_be_raising() const;
  uint32_t appended_level() const;

  Context& ctx_;
  const LevelCheck& level_;
  DiskReserve& reserve_;
  Forwarder& forwarder_;
  HeldCalls& held_;

  ProposalTable table_;
  LogClock log_clock_;
  raft::LogId mirror_step_;  // the latest one that this node appended
  struct {
    raft::Term term;
    uint32_t level = 0;
  } raise_;  // the latest RaiseLevel that this node appended
};

}  // namespace kvstore::node
