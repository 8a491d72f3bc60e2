// The verb cluster.add: admits a node, or changes a member's address or role.
#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "node/json_fields.hpp"
#include "node/node.hpp"

namespace kvstore::node {
namespace {

// A node may still be rejected for this long after its admission.
constexpr uint64_t kStaleRefusalMs = 1'000;
// Limit on concurrent address changes.
constexpr size_t kMovesMax = MembershipManager::kQueueMax;

std::string no_answer(const std::string& name, const std::string& address) {
  return fmt::format(
      "no kvstore node responds at {}: start '{}' there, or specify its --bind-address instead of "
      "its HTTP port",
      address, name);
}

void refuse(Control* control, const std::string& message) {
  control->fail({Code::kConflict, message, Reason::kNoContact});
}

}  // namespace

void Node::control_add(ControlPtr control) {
  JsonFields args(control->json);
  AddCall call;
  Admission& wanted = call.admission;
  wanted.name = args.string("node_id");
  wanted.address = args.string("address");
  wanted.learner = args.boolean("learner", false);
  const uint64_t timeout_ms = args.number("timeout_ms", 10'000);
  if (!args.error().empty()) {
    return control->fail(invalid_argument(args.error()));
  }
  // Finish shortly before the caller's deadline, so that the response can report the progress.
  const uint64_t now_ms = ports_.clock->now_ms();
  const uint64_t left_ms = control->deadline_ms > now_ms ? control->deadline_ms - now_ms : 0;
  call.role_deadline_ms = now_ms + std::min(timeout_ms, left_ms - left_ms / 10);
  call.control = std::move(control);
  const MemberInfo* member = membership_.find_name(wanted.name);
  // A malformed or taken address is rejected without contacting any node.
  const bool moves = member != nullptr && member->address != wanted.address &&
                     Membership(membership_).move(member->id, wanted.address).is_ok();
  if (!moves || (member->id == identity_.id && wanted.address == identity_.raft_address))
    return admit(std::move(call));
  if (member->id == identity_.id) {
    return refuse(call.control.get(), fmt::format("'{}' is the leader and advertises the address "
                                                  "{}: restart it with the new address first",
                                                  wanted.name, identity_.raft_address));
  }
  if (moves_.size() >= kMovesMax)
    return call.control->finish(Code::kBusy, "too many address changes are in progress");
  peers_.hang_up(provisional_id(wanted.address));
  dialing_stale_ = true;
  moves_.push_back(std::move(call));
}

// A member's address changes only once the member responds at the new one. Otherwise a typo would
// cut off a healthy member.
void Node::check_moves(uint64_t now_ms) {
  if (!moves_.empty()) dialing_stale_ = true;
  for (AddCall& call : std::exchange(moves_, {})) {
    const Admission& wanted = call.admission;
    const MemberInfo* member = membership_.find_name(wanted.name);
    const Dialed* dialed = peers_.dialed(provisional_id(wanted.address));
    const bool answered = dialed != nullptr && (dialed->found || !dialed->refused.is_ok());
    if (!leads()) {
      finish_edit(std::move(call.control), {Code::kNotLeader, "this node is not the leader"});
    } else if (member == nullptr || (answered && dialed->found == member->id)) {
      admit(std::move(call));
    } else if (answered || now_ms >= call.role_deadline_ms) {
      const PeerInfo* other = answered ? peers_.find(dialed->found) : nullptr;
      const std::string why =
          other != nullptr ? fmt::format("'{}' responds at {}", other->hello.name, wanted.address)
          : answered       ? dialed->refused.message()
                           : no_answer(wanted.name, wanted.address);
      refuse(call.control.get(),
             fmt::format("'{}' is already a member and keeps the address {}: {}", wanted.name,
                         member->address, why));
    } else {
      moves_.push_back(std::move(call));
    }
  }
}

void Node::admit(AddCall call) {
  // An earlier rejection may be out of date.
  const MemberInfo* known = membership_.find_name(call.admission.name);
  const raft::NodeId id = known != nullptr ? known->id : provisional_id(call.admission.address);
  if (const Dialed* dialed = peers_.dialed(id); dialed != nullptr && !dialed->refused.is_ok()) {
    peers_.hang_up(id);
    dialing_stale_ = true;
  }
  MembershipManager::RoleWait wait;
  wait.name = call.admission.name;
  wait.learner_is_enough = call.admission.learner;
  wait.deadline_ms = call.role_deadline_ms;
  const uint64_t deadline_ms = call.control->deadline_ms;
  auto shared = std::make_shared<ControlPtr>(std::move(call.control));
  auto check = std::make_shared<VoterCheck>();
  manager_.enqueue(
      [this, admission = call.admission, check](Membership* membership,
                                                raft::Configuration* configuration) {
        const MemberInfo* member = membership->find_name(admission.name);
        if (member == nullptr) return membership->admit(admission);
        if (admission.learner || !configuration->is_voter(member->id)) {
          configuration->set(
              {.id = member->id, .voter = false, .auto_promote = !admission.learner});
        }
        const bool moves = member->address != admission.address;
        Status moved = moves ? membership->move(member->id, admission.address) : Status::ok();
        return moved ? check_voters(*configuration, check.get()) : moved;
      },
      deadline_ms,
      [this, shared, wait = std::make_shared<MembershipManager::RoleWait>(std::move(wait))](
          const Status& status) {
        if (!status) return finish_edit(std::move(*shared), status);
        dialing_stale_ = true;
        wait->control = std::move(*shared);
        wait->grace_until_ms = ports_.clock->now_ms() + kStaleRefusalMs;
        manager_.wait_for_role(std::move(*wait));
      });
}

// Returns why this member or admitted node is not participating.
Obstacle Node::obstacle_of(const std::string& name) const {
  const MemberInfo* member = membership_.find_name(name);
  const Admission* admission = membership_.find_admission(name);
  if ((member == nullptr && admission == nullptr) || (member && member->id == identity_.id))
    return {};
  const std::string& address = member != nullptr ? member->address : admission->address;
  const raft::NodeId id = member != nullptr ? member->id : provisional_id(address);
  const std::vector<raft::NodeId> reverted = raft_->reverted_members();
  if (std::find(reverted.begin(), reverted.end(), id) != reverted.end()) {
    return {fmt::format("'{0}' was restored from an old copy of its disk: remove '{0}', empty its "
                        "data directory and add it again",
                        name),
            true};
  }
  const PeerInfo* peer = peers_.find(id);
  const Dialed* dialed = peers_.dialed(id);
  const bool found = dialed != nullptr && dialed->found;  // it will join shortly
  if (found || (peer != nullptr && peer->connected)) return {};
  if (dialed == nullptr || dialed->refused.is_ok()) return {no_answer(name, address), false};
  // NOT_FOUND is temporary: the handshake may have happened before this node knew of the admission.
  return {dialed->refused.message(), dialed->refused.code() != Code::kNotFound};
}

}  // namespace kvstore::node
