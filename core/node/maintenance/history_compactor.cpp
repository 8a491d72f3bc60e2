#include "node/maintenance/history_compactor.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include <nlohmann/json.hpp>

#include "kv/mirror/state.hpp"
#include "node/arguments.hpp"
#include "node/requests/quota.hpp"

namespace kvstore::node {
namespace {

// Each attempt that meets damage can interrupt the writes.
constexpr uint64_t kDamagePauseMs = 600'000;
constexpr uint64_t kCompactDeadlineMs = 60'000;
// The time that watches and mirrors get to read the changes of the compacted revision.
constexpr uint64_t kWatchGraceMs = 5'000;

// Returns the `revision` argument. If it is missing or invalid, fails the request and returns 0.
uint64_t take_revision(Control* control) {
  Arguments args(control->json);
  const uint64_t revision = args.number("revision").value_or(0);
  if (revision != 0) return revision;
  args.fail("'revision' is required and must be a positive integer");
  control->fail(args.first_error());
  return 0;
}

// The clients that compact the source do not know of its standby.
std::optional<kv::Compact> compaction_of_source(const AppliedReport& state) {
  if (!state.mirror || state.mirror->role != kv::MirrorRole::kStandby) return std::nullopt;
  const uint64_t revision = state.mirror->report.source_compacted_revision;
  if (revision <= state.compacted_revision || revision > state.revision) return std::nullopt;
  return kv::Compact{revision, kv::kCompactChangesMax, /*watchable=*/true};
}

// The history may be needed to repair the damage.
Status check_not_corrupt(const AppliedReport& state) {
  const Status alarm = kv::check_growth(state.alarms);
  return alarm.reason() == Reason::kCorruptAlarm ? alarm : Status();
}

}  // namespace

HistoryCompactor::HistoryCompactor(const Context& ctx, const PeerDirectory& peers,
                                   Proposer& proposer, const DiskReserve& reserve)
    : ctx_(ctx),
      peers_(peers),
      proposer_(proposer),
      reserve_(reserve),
      retention_(ctx.options().history) {
  on_state_replaced();
}

void HistoryCompactor::on_applied() {
  retention_.on_applied(ctx_.applied());
  const uint64_t compacted = ctx_.applied().compacted_revision;
  // The quota ignores the history during the grace, so further compactions must not extend it.
  if (std::exchange(compacted_revision_, compacted) != compacted && !quota_waits_)
    grace_from_ms_ = ctx_.now_ms();
  quota_waits_ = compaction_for_quota(ctx_).has_value();
  maybe_compact();
}

// A new or rebuilt member may lack the setting of the others.  As a leader, it has the handshakes
// of a majority.
bool HistoryCompactor::yields_to_a_member() const {
  if (!ctx_.options().history.yields_to_members || ctx_.raft().any_space_low()) return false;
  return std::ranges::any_of(ctx_.membership().members(), [this](const MemberInfo& member) {
    const PeerInfo* peer = peers_.find(member.id);
    return peer != nullptr && peer->handshake.keeps_history;
  });
}

void HistoryCompactor::maybe_compact() {
  if (compaction_proposed_ || ctx_.draining() || !ctx_.leads() || !ctx_.raft().leader_ready())
    return;
  retention_.set_bytes_max(reserve_.history_bytes_max());
  std::optional<kv::Compact> due = retention_.due(proposer_.log_time_ms());
  // A compaction that has begun must still be finished.
  if (due && !ctx_.applied().removal_pending() && yields_to_a_member()) due.reset();
  if (!due && ctx_.options().history == kKeepUntilCompacted)
    due = compaction_of_source(ctx_.applied());
  if (!due && ctx_.now_ms() >= grace_from_ms_ + kWatchGraceMs) due = compaction_for_quota(ctx_);
  if (!due || ctx_.now_ms() < paused_until_ms_) return;
  if (!check_not_corrupt(ctx_.applied()).ok() && !ctx_.raft().any_space_low()) return;
  compaction_proposed_ = true;
  proposer_.propose(*due, ctx_.now_ms() + kCompactDeadlineMs, [this](ProposalOutcome&& outcome) {
    compaction_proposed_ = false;
    if (has_met_damage(outcome)) paused_until_ms_ = ctx_.now_ms() + kDamagePauseMs;
  });
}

void HistoryCompactor::compact(ControlPtr control) {
  const uint64_t revision = take_revision(control.get());
  if (revision == 0) return;
  if (const Status alarm = check_not_corrupt(ctx_.applied()); !alarm.ok())
    return control->fail(alarm);
  auto done = [this, revision](ControlPtr call, const ProposalOutcome& outcome) {
    if (outcome.code != Code::kOk) {
      proposer_.fail_or_redirect(std::move(call), outcome);
    } else {
      const kv::OpResult& removed = outcome.result.ops[0];
      const uint64_t previous = outcome.result.ops[1].count;
      call->finish(Code::kOk, {},
                   nlohmann::ordered_json{{"compacted_revision", std::max(previous, revision)},
                                          {"previous", previous},
                                          {"revision", outcome.result.revision},
                                          {"removed", removed.count},
                                          {"more", removed.more}}
                       .dump());
    }
  };
  proposer_.propose_for(std::move(control), kv::Compact{revision, kv::kCompactChangesMax, true},
                        std::move(done));
}

void HistoryCompactor::bump_revision(ControlPtr control) {
  const uint64_t revision = take_revision(control.get());
  if (revision == 0) return;
  auto done = [this](ControlPtr call, const ProposalOutcome& outcome) {
    const uint64_t reached = outcome.result.revision;
    if (outcome.code != Code::kOk) return proposer_.fail_or_redirect(std::move(call), outcome);
    call->finish(
        Code::kOk, {},
        nlohmann::ordered_json{{"revision", reached}, {"compacted_revision", reached}}.dump());
  };
  proposer_.propose_for(std::move(control), kv::BumpRevision{revision}, done);
}

}  // namespace kvstore::node
