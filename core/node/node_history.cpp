// History compaction: automatic on the leader, and through the verbs admin.compact and
// admin.bump-revision.
#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>

#include "node/json_fields.hpp"
#include "node/node.hpp"

namespace kvstore::node {
namespace {

constexpr uint64_t kCompactDeadlineMs = 60'000;

// Returns the `revision` argument. If it is missing or invalid, fails the request and returns 0.
uint64_t take_revision(Control* control) {
  JsonFields args(control->json);
  const uint64_t revision = args.number("revision", 0);
  if (args.error().empty() && revision != 0) return revision;
  control->fail(invalid_argument(args.error().empty()
                                     ? "'revision' is required and must be a positive integer"
                                     : args.error()));
  return 0;
}

}  // namespace

HistoryState Node::history_state() const {
  return {applied_.revision, applied_.newest_time_ms, applied_.compacted_revision,
          applied_.oldest_change, applied_.history_bytes};
}

// Proposes one command at a time: the next one waits until the previous one is applied locally.
void Node::maybe_compact_history() {
  if (compaction_proposed_ || draining_ || !leads() || !raft_->leader_ready()) return;
  retention_.set_bytes_max(history_bytes_max());
  std::optional<kv::Compact> compact = retention_.due(log_clock_.read(ports_.clock->now_ms()));
  if (!compact) return;
  compaction_proposed_ = true;
  propose_internal(*compact, ports_.clock->now_ms() + kCompactDeadlineMs,
                   [this](ProposalOutcome&&) { compaction_proposed_ = false; });
}

void Node::control_compact(ControlPtr control) {
  const uint64_t revision = take_revision(control.get());
  if (revision == 0) return;
  const uint64_t deadline_ms = control->deadline_ms;
  const uint64_t number = hold_call(std::move(control));
  auto done = [this, number, revision](ProposalOutcome&& outcome) {
    ControlPtr call = take_call(number);
    if (!call) return;
    Control& asked = *call;
    if (outcome.code != Code::kOk) {
      asked.fail(outcome.status());
    } else {
      // The applied report may not include the latest compaction yet.
      const kv::OpResult& removed = outcome.result.ops.front();
      asked.finish(Code::kOk, {},
                   nlohmann::ordered_json{
                       {"compacted_revision", std::max(applied_.compacted_revision, revision)},
                       {"revision", outcome.result.revision},
                       {"removed", removed.count},
                       {"more", removed.more}}
                       .dump());
    }
  };
  propose_internal(kv::Compact{revision, kv::kCompactChangesMax}, deadline_ms, std::move(done));
}

void Node::control_bump(ControlPtr control) {
  const uint64_t revision = take_revision(control.get());
  if (revision == 0) return;
  if (Status supported = check_level(kv::kBumpRevisionLevel); !supported)
    return control->finish(supported.code(), supported.message());
  const uint64_t deadline_ms = control->deadline_ms;
  const uint64_t number = hold_call(std::move(control));
  propose_internal(
      kv::BumpRevision{revision}, deadline_ms, [this, number](ProposalOutcome&& outcome) {
        ControlPtr call = take_call(number);
        if (!call) return;
        const uint64_t reached = outcome.result.revision;
        if (outcome.code != Code::kOk) return call->finish(outcome.code, outcome.message);
        call->finish(
            Code::kOk, {},
            nlohmann::ordered_json{{"revision", reached}, {"compacted_revision", reached}}.dump());
      });
}

}  // namespace kvstore::node
