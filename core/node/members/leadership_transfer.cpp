#include "node/members/leadership_transfer.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "node/arguments.hpp"

namespace kvstore::node {

using nlohmann::json;

void LeadershipTransfer::transfer(ControlPtr control) {
  Arguments args(control->json);
  std::string name = args.required_text("node_id");
  if (Status s = args.first_error(); !s.ok()) return control->fail(s);
  const MemberInfo* target = ctx_.membership().find_name(name);
  if (target == nullptr || !ctx_.raft().configuration().is_voter(target->id)) {
    control->fail({Code::kNotFound, "'" + name + "' is not a voter", Reason::kNotAMember});
    return;
  }
  if (target->id == ctx_.identity().id) {
    control->finish(Code::kOk, {}, json{{"node_id", name}}.dump());
    return;
  }
  if (request_.control) {
    control->fail(
        {Code::kBusy, "another leadership transfer is in progress", Reason::kChangeInProgress});
    return;
  }
  // Writes block during a transfer, so do not start one that cannot succeed.
  const std::vector<raft::PeerStatus> peers = ctx_.raft().peers();
  const bool ready = std::any_of(peers.begin(), peers.end(), [&](const raft::PeerStatus& peer) {
    return peer.id == target->id && peer.recently_active && !peer.reverted;
  });
  if (!ready) {
    control->fail({Code::kConflict, "'" + name + "' does not respond and cannot become leader",
                   Reason::kNoContact});
    return;
  }
  request_ = {std::move(control), target->id, name};
  ctx_.step(raft::TransferLeadership{target->id});
}

void LeadershipTransfer::step_down() {
  if (ctx_.leads() && !ctx_.raft().transferring() &&
      ctx_.raft().configuration().voter_count() > 1) {
    ctx_.step(raft::TransferLeadership{raft::kNoNode});
  }
}

void LeadershipTransfer::settle() {
  if (!request_.control) return;
  Control& control = *request_.control;
  if (ctx_.raft().leader() == request_.target) {
    control.finish(Code::kOk, {}, json{{"node_id", request_.name}}.dump());
  } else if (ctx_.leads() && !ctx_.raft().transferring()) {
    control.finish(Code::kTimeout, "'" + request_.name + "' did not take over as leader");
  } else if (!ctx_.leads() && ctx_.raft().leader()) {
    control.finish(Code::kConflict, "another node became leader");
  } else if (ctx_.now_ms() >= control.deadline_ms) {
    control.finish(Code::kIndeterminate, "the new leader is not known yet");
  } else {
    return;
  }
  request_ = {};
}

void LeadershipTransfer::fail_all(Code code, const std::string& message) {
  if (request_.control) std::exchange(request_, {}).control->finish(code, message);
}

}  // namespace kvstore::node
