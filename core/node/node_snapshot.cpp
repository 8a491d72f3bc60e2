// The verb admin.snapshot: makes the local state durable immediately and compacts the log.
//
// A node restarts from the state plugin's durable state. Syncing that state therefore is the
// snapshot, and the log entries that it covers are no longer needed for a restart.
#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>

#include "node/json_fields.hpp"
#include "node/node.hpp"

namespace kvstore::node {

using nlohmann::ordered_json;

void Node::control_snapshot(ControlPtr control) {
  const JsonFields args(control->json);
  if (!args.error().empty()) {
    control->fail(invalid_argument(args.error()));
    return;
  }
  const auto term = raft_->log().term_at(applied_.index);
  if (applied_.index == raft::Index{0} || !term) {
    control->finish(Code::kUnreachable, "this node has no cluster state yet");
    return;
  }
  SnapshotCall call;
  call.at = {*term, applied_.index};
  call.revision = applied_.revision;
  call.number =
      hold_call(std::move(control), {Code::kTimeout, "timed out syncing the state to disk"});
  snapshot_calls_.push_back(call);
  settle_snapshot_calls();
}

// Completes the requests whose state is durable. The others need a sync that starts after they
// arrived.
void Node::settle_snapshot_calls() {
  std::erase_if(snapshot_calls_,
                [this](const SnapshotCall& call) { return !held_calls_.contains(call.number); });
  const auto waits = [this](const SnapshotCall& call) {
    return call.at.index > state_durable_.index;
  };
  const auto done = std::stable_partition(snapshot_calls_.begin(), snapshot_calls_.end(), waits);
  const std::vector<SnapshotCall> settled(done, snapshot_calls_.end());
  snapshot_calls_.erase(done, snapshot_calls_.end());
  if (!settled.empty()) compact_log(/*keep_tail=*/false);
  for (const SnapshotCall& call : settled) {
    ControlPtr control = take_call(call.number);
    if (!control) continue;
    control->finish(Code::kOk, {},
                    ordered_json{{"index", call.at.index.value},
                                 {"term", call.at.term.value},
                                 {"revision", call.revision},
                                 {"first_index", raft_->log().base().index.value + 1}}
                        .dump());
  }
  if (!snapshot_calls_.empty()) sync_state(ports_.clock->now_ms());
}

}  // namespace kvstore::node
