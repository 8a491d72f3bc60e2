#include "node/requests/leader_check.hpp"

#include <utility>

namespace kvstore::node {

void LeaderCheck::admit(ControlPtr control, const Serve& serve) {
  // Earlier leaders may have acknowledged changes that precede the first entry of this term.
  const bool is_current = ctx_.raft().log().contains({ctx_.raft().term(), ctx_.applied().index});
  if (control->from_node || (is_current && check(*control).ok())) return serve(std::move(control));
  confirm(std::move(control), serve);
}

void LeaderCheck::confirm(ControlPtr control, Serve serve) {
  auto read = std::make_unique<Read>();
  read->deadline_ms = control->deadline_ms;
  const uint64_t number = held_.hold(std::move(control));
  read->done =
      Completion<ReadOutcome>([this, number, serve = std::move(serve)](ReadOutcome&& outcome) {
        ctx_.ports().executor->post([this, number, serve, outcome] {
          ControlPtr call = held_.take(number);
          if (!call) return;
          if (outcome.code != Code::kOk) return call->finish(outcome.code, outcome.message);
          if (!ctx_.leads()) return forwarder_.redirect(std::move(call));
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
  const Result<const kv::auth::User*> user = rules.authenticate(control.caller);
  if (!user) return user.status();
  return rules.check(**user, kv::auth::need_of(control.verb), control.verb);
}

const kv::auth::User* LeaderCheck::restricted_user(const Control& control) const {
  if (!is_enforced(control)) return nullptr;
  const kv::auth::Rules& rules = *ctx_.applied().rules;
  const kv::auth::User* user = rules.user(control.caller.user);
  KVS_ASSERT(user != nullptr);
  return rules.is_root(*user) ? nullptr : user;
}

}  // namespace kvstore::node
