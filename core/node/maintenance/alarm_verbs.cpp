#include "node/maintenance/alarm_verbs.hpp"

#include <utility>

#include "kv/records/alarms.hpp"
#include "node/arguments.hpp"

namespace kvstore::node {
namespace {

Result<kv::Alarm> parse_alarm(const Control& control) {
  Arguments args(control.json);
  const std::string name = args.required_text("alarm");
  const uint64_t member = args.number("member").value_or(0);
  if (Status s = args.first_error(); !s.ok()) return s;
  for (const auto kind : {kv::Alarm::Kind::kNoSpace, kv::Alarm::Kind::kCorrupt}) {
    if (name == kv::alarm_name(kind)) return kv::Alarm{kind, member};
  }
  return invalid_argument("'alarm' must be NOSPACE or CORRUPT");
}

}  // namespace

void AlarmVerbs::set(ControlPtr control, bool is_active) {
  const Result<kv::Alarm> alarm = parse_alarm(*control);
  if (!alarm) return control->fail(alarm.status());
  auto done = [this](ControlPtr call, const ProposalOutcome& outcome) {
    if (outcome.code != Code::kOk) return proposer_.fail_or_redirect(std::move(call), outcome);
    call->finish(Code::kOk, {}, nlohmann::json{{"changed", outcome.result.succeeded}}.dump());
  };
  proposer_.propose_for(std::move(control), kv::AlarmChange{*alarm, is_active}, done);
}

}  // namespace kvstore::node
