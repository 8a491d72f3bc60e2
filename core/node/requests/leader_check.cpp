#include "node/requests/leader_check.hpp"

#include <algorithm>
#include <utility>

#include "kv/commands/command_codec.hpp"
#include "node/verb_table.hpp"

namespace kvstore::node {
namespace {

// Limit on the unapplied entries that are searched for a change of the rules.
constexpr uint64_t kSearchedBytesMax = 64 << 10;

}  // namespace

// Returns true if every acknowledged change is certainly applied. This leader applies its own
// changes before it acknowledges them, but those of earlier leaders may still wait in the log.
bool LeaderCheck::has_current_rules() const {
  const raft::RaftLog& log = ctx_.raft().log();
  const raft::Index applied = ctx_.applied().index;
  if (log.contains({ctx_.raft().term(), applied})) return true;
  const std::vector<raft::Entry> rest =
      log.cached(applied + 1, log.last().index, kSearchedBytesMax);
  if (rest.empty() || rest.back().id != log.last()) return false;
  return std::ranges::none_of(rest, [](const raft::Entry& entry) {
    return entry.kind == raft::EntryKind::kCommand && kv::is_rules_change(entry.data.view());
  });
}

void LeaderCheck::admit(ControlPtr control, const Serve& serve) {
  if (control->from_node || (has_current_rules() && check(*control).ok()))
    return serve(std::move(control));
  confirm(std::move(control), serve);
}

void LeaderCheck::confirm(ControlPtr control, Serve serve) {
  auto read = std::make_unique<Read>();
  read->deadline_ms = control->deadline_ms;
  const uint64_t number = held_.hold(std::move(control));
  const raft::Term term = ctx_.raft().term();
  read->done = Completion<ReadOutcome>(
      [this, number, term, serve = std::move(serve)](ReadOutcome&& outcome) {
        ctx_.ports().executor->post([this, number, term, serve, outcome] {
          ControlPtr call = held_.take(number);
          if (!call) return;
          if (outcome.code != Code::kOk) return call->finish(outcome.code, outcome.message);
          if (!ctx_.leads()) return forwarder_.redirect(std::move(call));
          // After a re-election, this node no longer knows what it proposed in the earlier term,
          // such as the expiry of a lease. Only a round of the new term waits for those entries.
          if (ctx_.raft().term() != term) return confirm(std::move(call), serve);
          if (Status allowed = check(*call); !allowed.ok()) return call->fail(allowed);
          serve(std::move(call));
        });
      });
  reads_.add(std::move(read));
}

bool LeaderCheck::is_enforced(const Control& control) const {
  const kv::auth::RulesPtr& rules = ctx_.applied().rules;
  return !control.from_node && rules != nullptr && rules->mode() == kv::auth::Mode::kOn;
}

Status LeaderCheck::check(const Control& control) const {
  if (!is_enforced(control)) return Status();
  const kv::auth::Rules& rules = *ctx_.applied().rules;
  const Result<kv::auth::UserPtr> user = rules.authenticate(control.caller);
  if (!user) return user.status();
  return rules.check(**user, verb_named(control.verb).need, control.verb);
}

kv::auth::UserPtr LeaderCheck::restricted_user(const Control& control) const {
  if (!is_enforced(control)) return nullptr;
  const kv::auth::Rules& rules = *ctx_.applied().rules;
  kv::auth::UserPtr user = rules.user_of(control.caller);
  KVS_ASSERT(user != nullptr);
  return rules.is_root(*user) ? nullptr : user;
}

}  // namespace kvstore::node
