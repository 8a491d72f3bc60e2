#include "controller/members/member_changes.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/advice.hpp"
#include "controller/keyspaces/catalog_barrier.hpp"
#include "node/arguments.hpp"
#include "node/members/voter_check.hpp"
#include "node/requests/level_check.hpp"

namespace kvstore::node {
namespace {

// A node may still be rejected for this long after its admission.
constexpr uint64_t kStaleRefusalMs = 1'000;
// Limit on concurrent address changes.
constexpr size_t kMovesMax = MembershipManager::kQueueMax;

void refuse(Control* control, const std::string& message) {
  control->fail({Code::kConflict, message, Reason::kNoContact});
}

Status changes_kind(const MemberInfo& member) {
  return {Code::kConflict,
          fmt::format("'{}' is {}a host-only node: to change that, remove it, empty its data "
                      "directory and add it again{}",
                      member.name, member.host_only ? "" : "not ", kHowToEmpty)};
}

Status hosts_keyspaces(const std::string& name, size_t replicas) {
  return {Code::kConflict,
          fmt::format("'{}' still hosts {} of the keyspaces besides 'default': drain or replace it "
                      "first, or force its removal and lose these replicas",
                      name, replicas),
          Reason::kHostsKeyspaces};
}

std::string removed_json(const std::string& name) {
  return nlohmann::json{{"node_id", name}, {"removed", true}}.dump();
}

}  // namespace

void MemberChanges::add(ControlPtr control) {
  Arguments args(control->json);
  AddCall call;
  Admission& wanted = call.admission;
  if (args.has("node_id")) wanted.name = args.required_text("node_id");
  wanted.address = args.required_text("address");
  wanted.learner = args.boolean("learner").value_or(false);
  wanted.host_only = args.boolean("host_only").value_or(false);
  call.must_exist = args.boolean("existing").value_or(false);
  const uint64_t timeout_ms = args.number("timeout_ms").value_or(10'000);
  const uint64_t stable_ms = args.number("stable_ms").value_or(0);
  const bool counts_new = args.boolean("count_new").value_or(false);
  if (Status s = args.first_error(); !s.ok()) return control->fail(s);
  if (Status s = check_stable(stable_ms, nullptr, counts_new); !s.ok()) return control->fail(s);
  if (wanted.host_only && (wanted.learner || wanted.name.empty())) {
    return control->fail(
        invalid_argument("a host-only node needs 'node_id', and cannot be a learner"));
  }
  if (!wanted.host_only && ctx_.is_alone() && !ctx_.integrity().damage.empty()) {
    return control->fail(
        Status(Code::kConflict, "the only member is damaged, so it cannot give a new one a copy: " +
                                    ctx_.integrity().damage));
  }
  assign_id(&wanted);
  // Finish shortly before the caller's deadline, so that the response can report the progress.
  const uint64_t now_ms = ctx_.now_ms();
  const uint64_t left_ms = control->deadline_ms > now_ms ? control->deadline_ms - now_ms : 0;
  call.role_deadline_ms = now_ms + std::min(timeout_ms, left_ms - left_ms / 10);
  call.control = std::move(control);
  const MemberInfo* member = ctx_.membership().find_name(wanted.name);
  // A malformed or taken address is rejected without contacting any node.
  const bool moves = member != nullptr && member->address != wanted.address &&
                     Membership(ctx_.membership()).move(member->id, wanted.address).ok();
  if (!moves ||
      (member->id == ctx_.identity().id && wanted.address == ctx_.identity().raft_address))
    return admit(std::move(call));
  if (member->id == ctx_.identity().id) {
    return refuse(call.control.get(), fmt::format("'{}' is the leader and advertises the address "
                                                  "{}: restart it with the new address first",
                                                  wanted.name, ctx_.identity().raft_address));
  }
  if (moves_.size() >= kMovesMax)
    return call.control->finish(Code::kBusy, "too many address changes are in progress");
  dialer_.redial(provisional_id(wanted.address));
  moves_.push_back(std::move(call));
  probe_moves();
}

// Checks that a majority of the voters, without `leaving`, have been connected for `stable_ms`.
Status MemberChanges::check_stable(uint64_t stable_ms, const MemberInfo* leaving,
                                   bool counts_new) const {
  if (stable_ms == 0) return Status();
  size_t voters = 0, stable = 0;
  for (const raft::Member& member : ctx_.raft().configuration().members) {
    if (!member.voter || (leaving != nullptr && member.id == leaving->id)) continue;
    ++voters;
    const PeerInfo* peer = peers_.find(member.id);
    const bool is_stable =
        peer != nullptr && peer->connected && ctx_.now_ms() - peer->connected_ms >= stable_ms;
    if (is_stable || member.id == ctx_.identity().id) ++stable;
  }
  if (counts_new && voters > 1) ++voters;  // a single node could never grow otherwise
  if (2 * stable > voters) return Status();
  return {Code::kConflict,
          fmt::format("only {} of {} voters have been connected for {} ms: try again later", stable,
                      voters, stable_ms),
          Reason::kQuorumLoss};
}

// Gives a node without a name an id, which also serves as its name until it joins.
void MemberChanges::assign_id(Admission* admission) const {
  if (const Admission* earlier = ctx_.membership().find_admission(admission->name))
    admission->id = earlier->id;
  if (!admission->name.empty()) return;
  // The log index makes the id differ from that of an earlier node at the same address.
  admission->id = provisional_id(
      fmt::format("{}/{}", ctx_.raft().log().last().index.value, admission->address));
  admission->name = fmt::format("{:016x}", admission->id.value);
}

void MemberChanges::tick(uint64_t now_ms) {
  check_moves(now_ms);
  role_waits_.check(ctx_.raft(), ctx_.membership(), now_ms,
                    [this](const std::string& name) { return obstacle_of(ctx_, peers_, name); });
}

// A member's address changes only once the member responds at the new one. Otherwise a typo would
// cut off a healthy member.
void MemberChanges::check_moves(uint64_t now_ms) {
  if (moves_.empty()) return;
  for (AddCall& call : std::exchange(moves_, {})) {
    const Admission& wanted = call.admission;
    const MemberInfo* member = ctx_.membership().find_name(wanted.name);
    const Dialed* dialed = peers_.dialed(provisional_id(wanted.address));
    const bool answered = dialed != nullptr && (dialed->found || !dialed->refused.ok());
    if (!ctx_.leads()) {
      fail_edit(std::move(call.control), {Code::kNotLeader, "this node is not the leader"});
    } else if (member == nullptr || (answered && dialed->found == member->id)) {
      admit(std::move(call));
    } else if (answered || now_ms >= call.role_deadline_ms) {
      const PeerInfo* other = answered ? peers_.find(dialed->found) : nullptr;
      const std::string why = other != nullptr ? fmt::format("'{}' responds at {}",
                                                             other->handshake.name, wanted.address)
                              : answered       ? dialed->refused.message()
                                               : no_answer(wanted.name, wanted.address);
      refuse(call.control.get(),
             fmt::format("'{}' is already a member and keeps the address {}: {}", wanted.name,
                         member->address, why));
    } else {
      moves_.push_back(std::move(call));
    }
  }
  probe_moves();
}

void MemberChanges::probe_moves() {
  std::vector<std::string> addresses;
  for (const AddCall& move : moves_) addresses.push_back(move.admission.address);
  search_.set_probes(std::move(addresses));
}

void MemberChanges::admit(AddCall call) {
  // An earlier rejection may be out of date.
  const MemberInfo* known = ctx_.membership().find_name(call.admission.name);
  const raft::NodeId id = known != nullptr ? known->id : provisional_id(call.admission.address);
  if (const Dialed* dialed = peers_.dialed(id); dialed != nullptr && !dialed->refused.ok()) {
    dialer_.redial(id);
  }
  RoleWaits::Wait wait;
  wait.name = call.admission.name;
  wait.learner_is_enough = call.admission.learner;
  wait.deadline_ms = call.role_deadline_ms;
  const uint64_t deadline_ms = call.control->deadline_ms;
  auto shared = std::make_shared<ControlPtr>(std::move(call.control));
  auto voters = std::make_shared<VoterCheck>(ctx_);
  manager_.enqueue(
      [admission = call.admission, must_exist = call.must_exist, voters](
          Membership* membership, raft::Configuration* configuration) {
        const MemberInfo* member = membership->find_name(admission.name);
        if (must_exist && member == nullptr &&
            membership->find_admission(admission.name) == nullptr)
          return not_a_member(admission.name);
        if (member == nullptr) return membership->admit(admission);
        if (admission.host_only != member->host_only) return changes_kind(*member);
        if (!member->host_only && (admission.learner || !configuration->is_voter(member->id))) {
          configuration->set(
              {.id = member->id, .voter = false, .auto_promote = !admission.learner});
        }
        const bool moves = member->address != admission.address;
        Status moved = moves ? membership->move(member->id, admission.address) : Status();
        return moved.ok() ? voters->check(*configuration) : moved;
      },
      deadline_ms,
      [this, shared, admission_id = call.admission.id,
       wait = std::make_shared<RoleWaits::Wait>(std::move(wait))](const Status& status) {
        if (!status.ok()) return fail_edit(std::move(*shared), status);
        dialer_.invalidate();
        if (admission_id) {  // there is no name to wait for
          return (*shared)->finish(Code::kOk, {},
                                   role_json(ctx_.raft(), ctx_.membership(), wait->name, {}));
        }
        wait->control = std::move(*shared);
        wait->grace_until_ms = ctx_.now_ms() + kStaleRefusalMs;
        role_waits_.add(std::move(*wait));
      });
}

void MemberChanges::remove(ControlPtr control) {
  Arguments args(control->json);
  std::string name = args.required_text("node_id");
  const Force force = args.boolean("force").value_or(false) ? Force::kYes : Force::kNo;
  const uint64_t stable_ms = args.number("stable_ms").value_or(0);
  if (Status s = args.first_error(); !s.ok()) return control->fail(s);
  const MemberInfo* leaving = ctx_.membership().find_name(name);
  // Only the removal of a working voter can weaken the quorum.
  if (leaving != nullptr && ctx_.raft().configuration().is_voter(leaving->id) &&
      (leaving->id == ctx_.identity().id || peers_.is_connected(leaving->id))) {
    if (Status s = check_stable(stable_ms, leaving); !s.ok()) return control->fail(s);
  }
  auto voters = std::make_shared<VoterCheck>(ctx_, force);
  uint64_t deadline_ms = control->deadline_ms;
  auto shared = std::make_shared<ControlPtr>(std::move(control));
  manager_.enqueue(
      [this, name, force, voters, barrier = std::make_shared<CatalogBarrier>(ctx_, catalog_)](
          Membership* membership, raft::Configuration* configuration) {
        const MemberInfo* member = membership->find_name(name);
        if (member == nullptr && membership->find_admission(name) == nullptr)
          return not_a_member(name);
        if (member != nullptr) {
          const raft::NodeId id = member->id;
          const size_t replicas = catalog_->replicas_on(id);
          if (replicas != 0 && force != Force::kYes) return hosts_keyspaces(name, replicas);
          configuration->remove(id);
          membership->remove(id);
        }
        membership->remove_admission(name);
        const Status status = voters->check(*configuration);
        return status.ok() && force != Force::kYes ? barrier->check() : status;
      },
      deadline_ms,
      [this, shared, name](const Status& status) {
        if (!status.ok()) return fail_edit(std::move(*shared), status);
        (*shared)->finish(Code::kOk, {}, removed_json(name));
      });
}

// A leader that removes itself is disconnected as soon as the others learn of it, often before its
// response arrives. So is a follower that forwards its own removal. In both cases this node knows
// the outcome.
void MemberChanges::settle_removals() {
  if (forwarder_.idle() || (ctx_.raft().configuration_change_pending() && !ctx_.removed())) return;
  std::vector<ControlPtr> done = forwarder_.take_settled([this](raft::NodeId sent_to,
                                                                const Control& control) {
    if (control.verb != "cluster.remove") return false;
    const std::string name = Arguments(control.json).required_text("node_id");
    if (ctx_.removed()) return name == ctx_.identity().name;
    return ctx_.membership().find_name(name) == nullptr && ctx_.membership().is_removed(sent_to);
  });
  for (ControlPtr& control : done) {
    const std::string name = Arguments(control->json).required_text("node_id");
    control->finish(Code::kOk, {}, removed_json(name));
  }
}

// Handles a report that a member was reached at an address other than its configured one.
void MemberChanges::moved(ControlPtr control) {
  Arguments args(control->json);
  const std::string name = args.required_text("node_id"), address = args.required_text("address");
  if (Status s = args.first_error(); !s.ok()) return control->fail(s);
  auto shared = std::make_shared<ControlPtr>(std::move(control));
  manager_.enqueue(
      [name, address](Membership* membership, raft::Configuration*) {
        const MemberInfo* member = membership->find_name(name);
        if (member == nullptr) return Status(Code::kNotFound, "not a member");
        return membership->record_move(member->id, address);
      },
      (*shared)->deadline_ms,
      [shared](const Status& status) { (*shared)->finish(status.code(), status.message(), "{}"); });
}

void MemberChanges::fail_edit(ControlPtr control, const Status& status) {
  if (status.code() == Code::kNotLeader && control->may_forward)
    return forwarder_.redirect(std::move(control));
  control->fail(status);
}

void MemberChanges::fail_all(Code code, const std::string& message) {
  role_waits_.fail_all(message);
  for (AddCall& move : std::exchange(moves_, {})) move.control->finish(code, message);
}

}  // namespace kvstore::node
