#include "node/requests/proposer.hpp"

#include <algorithm>
#include <utility>

#include "kv/commands/command_codec.hpp"
#include "kv/commands/validate.hpp"
#include "node/requests/quota.hpp"

namespace kvstore::node {
namespace {

// Size limit for the commands in one log write. A single command may exceed it. See LogThread.
constexpr uint64_t kProposeBytesMax = 1 << 20;

}  // namespace

Proposer::Proposer(Context& ctx, const LevelCheck& level, DiskReserve& reserve,
                   Forwarder& forwarder, HeldCalls& held)
    : ctx_(ctx), level_(level), reserve_(reserve), forwarder_(forwarder), held_(held) {
  on_applied();
}

// Removes the proposals that must fail or wait.  Returns the result of DiskReserve::enforce().
//
// Each step sees only what the earlier ones have left, in this order:
// 1. The deadline and the feature level, so that a request that cannot run uses up no limit.
// 2. The disk reserve.  A write that a full disk refuses then fails at once, instead of waiting.
// 3. The backlog.
// 4. The quota, so that a write that waits for the backlog raises no alarm.
// 5. The copies.  This step computes log indexes, so it must see the alarm of step 4.
bool Proposer::admit(std::vector<ProposalPtr>* proposals) {
  if (const std::string& lost = ctx_.integrity().lost_files; !lost.empty()) {
    for (const ProposalPtr& proposal : std::exchange(*proposals, {}))
      proposal->fail(Code::kUnreachable, "the leader accepts no writes: " + lost, Committed::kNo);
  }
  fail_expired(proposals, ctx_.now_ms());
  std::vector<ProposalPtr> deferred;
  level_.refuse_unsupported(proposals, may_be_raising() ? &deferred : nullptr);
  const bool deletes = reserve_.enforce(proposals, &deferred);
  reserve_.throttle_backlog(proposals, &deferred);
  if (const auto over = first_over_quota(ctx_, *proposals)) {
    const auto at = proposals->begin() + static_cast<ptrdiff_t>(*over);
    proposals->insert(at, make_proposal({}, quota_alarm(ctx_), (*at)->deadline_ms, nullptr));
  }
  reserve_.throttle_copies(proposals, &deferred);
  for (ProposalPtr& proposal : deferred) forwarder_.retry_later(std::move(proposal));
  return deletes;
}

void Proposer::propose(std::vector<ProposalPtr> proposals) {
  const bool deletes = admit(&proposals);
  // LevelRaiser's own command may be waiting, or may have been refused.
  if (!proposals.empty() && std::max(appended_level(), kv::raised_level(proposals[0]->command)) <
                                kv::kFeatureLevelFloor) {
    proposals.insert(proposals.begin(), make_proposal({}, kv::RaiseLevel{kv::kFeatureLevelFloor},
                                                      proposals[0]->deadline_ms, nullptr));
  }
  const uint64_t time_ms = log_time_ms();
  const uint64_t unix_time_ms = ctx_.ports().clock->wall_ms();
  KVS_ASSERT(ctx_.output().proposals.empty());
  // Keep the commands, so that a rejected one can be sent to the next leader. Sharing avoids a
  // copy.
  std::vector<SharedBytes> commands;
  commands.reserve(proposals.size());
  raft::Propose event;
  uint64_t event_bytes = 0;
  for (size_t i = 0; i < proposals.size(); ++i) {
    kv::stamp_time(&proposals[i]->command, time_ms);
    kv::stamp_unix_time(&proposals[i]->command, unix_time_ms);
    commands.emplace_back(std::move(proposals[i]->command));
    event.proposals.push_back({i, commands.back()});
    event_bytes += commands.back().size();
    if (event_bytes < kProposeBytesMax && i + 1 < proposals.size()) continue;
    ctx_.step(std::exchange(event, {}));
    event_bytes = 0;
  }
  if (deletes) reserve_.on_deletes_appended();
  for (const raft::ProposeResult& result : std::exchange(ctx_.output().proposals, {})) {
    ProposalPtr proposal = std::move(proposals[result.token]);
    if (result.code == Code::kOk) {
      const uint32_t level = kv::raised_level(commands[result.token].view());
      if (level > appended_level()) raise_ = {ctx_.raft().term(), level};
      if (kv::is_mirror_command(commands[result.token].view())) mirror_step_ = result.id;
      table_.add(result.id, std::move(proposal), std::move(commands[result.token]));
    } else if (proposal->may_forward &&
               (result.code == Code::kNotLeader || ctx_.raft().transferring())) {
      proposal->command = commands[result.token].view();
      forwarder_.retry_later(std::move(proposal));
    } else if (result.code == Code::kBusy && !ctx_.raft().transferring()) {
      proposal->fail(Code::kBusy, "too many writes are waiting to be committed and applied",
                     Committed::kNo);
    } else {
      proposal->fail(Code::kNotLeader, "this node is not the leader", Committed::kNo);
    }
  }
}

void Proposer::fail_or_redirect(ControlPtr control, const ProposalOutcome& outcome) {
  if (outcome.code == Code::kNotLeader) return forwarder_.redirect(std::move(control));
  control->fail(outcome.status());
}

bool Proposer::may_change_role() const {
  return mirror_step_.term == ctx_.raft().term() && mirror_step_.index > ctx_.applied().index;
}

// A new leader may have inherited a raise.
bool Proposer::may_be_raising() const {
  return appended_level() > ctx_.applied().feature_level ||
         (ctx_.leads() && ctx_.raft().log().term_at(ctx_.applied().index) != ctx_.raft().term());
}

// Returns the feature level that holds once this leader's entries are applied.
uint32_t Proposer::appended_level() const {
  const bool is_current = ctx_.leads() && raise_.term == ctx_.raft().term();
  return std::max(ctx_.applied().feature_level, is_current ? raise_.level : 0);
}

void Proposer::propose(ProposalPtr proposal) {
  std::vector<ProposalPtr> one;
  one.push_back(std::move(proposal));
  propose(std::move(one));
}

void Proposer::propose(const kv::Command& command, uint64_t deadline_ms,
                       std::function<void(ProposalOutcome&&)> done) {
  propose(make_proposal({}, command, deadline_ms, std::move(done)));
}

ProposalPtr Proposer::make_proposal(const kv::auth::Caller& caller, const kv::Command& command,
                                    uint64_t deadline_ms,
                                    std::function<void(ProposalOutcome&&)> done) {
  auto proposal = std::make_unique<Proposal>();
  proposal->command = kv::encode_command(command, caller);
  if (!std::holds_alternative<kv::RaiseLevel>(command)) proposal->classify(command);
  proposal->deadline_ms = deadline_ms;
  proposal->may_forward = false;
  proposal->done = Completion<ProposalOutcome>([executor = ctx_.ports().executor,
                                                done = std::move(done)](ProposalOutcome&& outcome) {
    if (!done) return;
    // The completion runs on the apply thread.
    executor->post([done, outcome = std::move(outcome)]() mutable { done(std::move(outcome)); });
  });
  return proposal;
}

void Proposer::propose_for(ControlPtr control, const kv::Command& command,
                           std::function<void(ControlPtr, const ProposalOutcome&)> done) {
  const uint64_t deadline_ms = control->deadline_ms;
  const kv::auth::Caller caller = control->caller;
  const uint64_t number = held_.hold_proposed(std::move(control));
  propose(make_proposal(caller, command, deadline_ms,
                        [this, number, done = std::move(done)](ProposalOutcome&& outcome) {
                          if (ControlPtr call = held_.take(number)) done(std::move(call), outcome);
                        }));
}

void Proposer::apply(std::vector<raft::Entry> committed) {
  ApplyBatch batch;
  for (size_t i = 0; i < committed.size(); ++i) {
    if (CommittedPtr proposal = table_.commit(committed[i].id)) {
      batch.proposals.emplace_back(i, std::move(proposal));
    }
  }
  for (ProposalPtr& displaced : table_.take_displaced())
    forwarder_.retry_later(std::move(displaced));
  batch.entries = std::move(committed);
  ctx_.ports().state->apply(std::move(batch));
}

void Proposer::on_applied() {
  log_clock_.on_applied(ctx_.applied().newest_time_ms, ctx_.now_ms());
  table_.on_applied(ctx_.applied().index);
}

}  // namespace kvstore::node
