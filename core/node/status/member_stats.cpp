#include "node/status/member_stats.hpp"

#include <memory>
#include <utility>

#include "node/arguments.hpp"

namespace kvstore::node {

void MemberStats::put(ControlPtr control) {
  if (!control->from_node) return control->fail(invalid_argument("'stats.put' needs a NULL call"));
  if (control->json.size() > kDocumentBytesMax)
    return control->fail(invalid_argument("the statistics have more than 1 MiB"));
  document_ = std::move(control->json);
  control->finish(Code::kOk, {}, "{}");
}

void MemberStats::own(ControlPtr control) const {
  if (document_.empty())
    return control->finish(Code::kUnreachable, "no HTTP API serves this keyspace there");
  control->finish(Code::kOk, {}, document_);
}

void MemberStats::get(ControlPtr control) {
  Arguments args(control->json);
  const std::string name = args.required_text("node_id");
  if (Status s = args.first_error(); !s.ok()) return control->fail(s);
  const MemberInfo* member = ctx_.membership().find_name(name);
  if (member == nullptr) return control->fail(not_a_member(name));
  const uint64_t deadline_ms = control->deadline_ms;
  auto on_response =
      [name, call = std::shared_ptr<Control>(std::move(control))](ControlOutcome&& outcome) {
        if (outcome.code == Code::kOk) return call->done(std::move(outcome));
        if (outcome.code == Code::kIndeterminate) outcome.message = "it did not respond";
        const bool is_old = outcome.code == Code::kNotLeader || outcome.code == Code::kUnsupported;
        call->finish(Code::kUnreachable, "no statistics from '" + name + "': " +
                                             (is_old ? "its version is too old" : outcome.message));
      };
  ControlPtr ask =
      own_request(Addressee::kMember, kOwnStatsVerb, {}, deadline_ms, std::move(on_response));
  if (member->id == ctx_.identity().id) return own(std::move(ask));
  forwarder_.ask_member(member->id, std::move(ask));
}

}  // namespace kvstore::node
