#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/log.hpp"
#include "node/json_bytes.hpp"
#include "node/json_fields.hpp"
#include "node/node.hpp"

namespace kvstore::node {
namespace {

using nlohmann::json;

bool is_leader_verb(const std::string& verb) {
  return verb == "cluster.add" || verb == "cluster.remove" || verb == "cluster.transfer" ||
         verb == "cluster.members" || verb == "cluster.moved" || verb == "admin.hash" ||
         verb == "admin.compact" || verb == "admin.bump-revision" || verb.starts_with("lease.");
}

std::string removed_json(const std::string& name) {
  return json{{"node_id", name}, {"removed", true}}.dump();
}

}  // namespace

void Node::control(ControlPtr control) {
  if (control->verb == "health") {
    control_health(std::move(control));
    return;
  }
  if (failed()) {
    control->finish(Code::kClosed, refusal().message());
    return;
  }
  if (control->verb == "cluster.status") {
    control_status(std::move(control));
    return;
  }
  if (control->verb == "admin.snapshot") {
    control_snapshot(std::move(control));
    return;
  }
  if (!is_leader_verb(control->verb)) {
    control->finish(Code::kUnsupported, "unknown verb '" + control->verb + "'");
    return;
  }
  if (Status refused = refusal(); !refused) {
    control->finish(refused.code(), refused.message());
  } else if (leads()) {
    execute(std::move(control));
  } else {
    forward(std::move(control));
  }
}

// Executes a leader-only verb. Requires that this node is the leader.
void Node::execute(ControlPtr control) {
  if (control->verb == "cluster.add") {
    control_add(std::move(control));
  } else if (control->verb == "cluster.remove") {
    control_remove(std::move(control));
  } else if (control->verb == "cluster.transfer") {
    control_transfer(std::move(control));
  } else if (control->verb == "cluster.moved") {
    control_moved(std::move(control));
  } else if (control->verb == "cluster.members") {
    control->finish(Code::kOk, {}, text_of(members_json()));
  } else if (control->verb == "admin.hash") {
    control_hash(std::move(control));
  } else if (control->verb == "admin.compact") {
    control_compact(std::move(control));
  } else if (control->verb == "admin.bump-revision") {
    control_bump(std::move(control));
  } else if (control->verb.starts_with("lease.")) {
    execute_lease(std::move(control));
  } else {
    control->finish(Code::kUnsupported, "unknown verb '" + control->verb + "'");
  }
}

// Checks that a majority of the remaining voters can continue to commit. They must acknowledge a
// heartbeat sent after the request, and have everything that was committed by then. Returns BUSY
// until enough have responded or an election timeout has passed.
Status Node::check_voters(const raft::Configuration& wanted, VoterCheck* check) const {
  if (wanted.voter_count() == raft_->configuration().voter_count()) return Status::ok();
  if (wanted.voter_count() == 0)
    return {Code::kConflict, "cannot remove or demote the last voter", Reason::kQuorumLoss};
  const uint64_t now_ms = ports_.clock->now_ms();
  if (check->round == 0) {
    check->round = raft_->read_round() + 1;
    check->held = raft_->commit_index();
    check->deadline_ms = now_ms + 2 * options_.read_retry_ms;
  }
  const size_t ready = raft_->ready_voters(wanted, check->round, check->held);
  if (check->force || ready >= wanted.quorum()) return Status::ok();
  if (now_ms < check->deadline_ms)
    return {Code::kBusy, "waiting for the remaining voters to respond"};
  return {Code::kConflict,
          fmt::format("only {} of the {} remaining voters are reachable and up to date, fewer than "
                      "their quorum of {}: {}",
                      ready, wanted.voter_count(), wanted.quorum(), check->remedy),
          Reason::kQuorumLoss};
}

void Node::control_remove(ControlPtr control) {
  JsonFields args(control->json);
  std::string name = args.string("node_id");
  auto check = std::make_shared<VoterCheck>();
  check->force = args.boolean("force", false);
  check->remedy = "start the others first, or remove it with force=true";
  if (!args.error().empty()) return control->fail(invalid_argument(args.error()));
  uint64_t deadline_ms = control->deadline_ms;
  auto shared = std::make_shared<ControlPtr>(std::move(control));
  manager_.enqueue(
      [this, name, check](Membership* membership, raft::Configuration* configuration) {
        const MemberInfo* member = membership->find_name(name);
        if (member == nullptr && membership->find_admission(name) == nullptr)
          return Status(Code::kNotFound, "'" + name + "' is not a member", Reason::kNotAMember);
        if (member != nullptr) {
          const raft::NodeId id = member->id;
          configuration->remove(id);
          membership->remove(id);
        }
        membership->remove_admission(name);
        return check_voters(*configuration, check.get());
      },
      deadline_ms,
      [this, shared, name](const Status& status) {
        if (!status) return finish_edit(std::move(*shared), status);
        (*shared)->finish(Code::kOk, {}, removed_json(name));
      });
}

// Fails a request whose membership edit was not made, or forwards it to the next leader.
void Node::finish_edit(ControlPtr control, const Status& status) {
  if (status.code() == Code::kNotLeader && control->may_forward)
    return redirect_to_leader(std::move(control));
  control->fail(status);
}

// A leader that removes itself is disconnected as soon as the others learn of it, often before its
// response arrives. In that case the local configuration shows the outcome.
void Node::settle_removals() {
  if (forwards_.size() == 0 || raft_->configuration_change_pending()) return;
  std::vector<ControlPtr> done =
      forwards_.take_settled([this](raft::NodeId sent_to, const Control& control) {
        if (control.verb != "cluster.remove" || membership_.find(sent_to) != nullptr) return false;
        const std::string name = JsonFields(control.json).string("node_id");
        return membership_.find_name(name) == nullptr && membership_.is_removed(sent_to);
      });
  for (ControlPtr& control : done) {
    const std::string name = JsonFields(control->json).string("node_id");
    control->finish(Code::kOk, {}, removed_json(name));
  }
}

void Node::control_transfer(ControlPtr control) {
  JsonFields args(control->json);
  std::string name = args.string("node_id");
  if (!args.error().empty()) return control->fail(invalid_argument(args.error()));
  const MemberInfo* target = membership_.find_name(name);
  if (target == nullptr || !raft_->configuration().is_voter(target->id)) {
    control->fail({Code::kNotFound, "'" + name + "' is not a voter", Reason::kNotAMember});
    return;
  }
  if (target->id == identity_.id) {
    control->finish(Code::kOk, {}, json{{"node_id", name}}.dump());
    return;
  }
  if (transfer_.control) {
    control->fail(
        {Code::kBusy, "another leadership transfer is in progress", Reason::kChangeInProgress});
    return;
  }
  // Writes block during a transfer, so do not start one that cannot succeed.
  const std::vector<raft::PeerStatus> peers = raft_->peers();
  const bool ready = std::any_of(peers.begin(), peers.end(), [&](const raft::PeerStatus& peer) {
    return peer.id == target->id && peer.recently_active && !peer.reverted;
  });
  if (!ready) {
    control->fail({Code::kConflict, "'" + name + "' does not respond and cannot become leader",
                   Reason::kNoContact});
    return;
  }
  transfer_ = {std::move(control), target->id, name};
  step(raft::TransferLeadership{target->id});
}

// Completes a transfer request once the new leader is known.
void Node::check_transfer() {
  if (!transfer_.control) return;
  Control& control = *transfer_.control;
  if (raft_->leader() == transfer_.target) {
    control.finish(Code::kOk, {}, json{{"node_id", transfer_.name}}.dump());
  } else if (leads() && !raft_->transferring()) {
    control.finish(Code::kTimeout, "'" + transfer_.name + "' did not take over as leader");
  } else if (!leads() && raft_->leader()) {
    control.finish(Code::kConflict, "another node became leader");
  } else if (ports_.clock->now_ms() >= control.deadline_ms) {
    control.finish(Code::kIndeterminate, "the new leader is not known yet");
  } else {
    return;
  }
  transfer_ = {};
}

}  // namespace kvstore::node
