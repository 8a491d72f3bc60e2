#include <algorithm>
#include <utility>

#include "base/log.hpp"
#include "node/json_fields.hpp"
#include "node/node.hpp"

namespace kvstore::node {
namespace {

constexpr uint64_t kRemovalTimeoutMs = 10'000;

}  // namespace

// On the leader, adds a node as a learner once a handshake has shown its id. The node must be
// admitted, match `membership.admit`, or be an empty replacement for a long-silent member.
void Node::bind_joining_node(const wire::Hello& hello) {
  const raft::NodeId id{hello.node};
  if (!leads() || membership_.is_removed(id) || membership_.find(id) != nullptr) return;
  if (hello.version_max < std::max(applied_.feature_level, level_proposed_)) return;
  const Admission* admission = membership_.find_admission(hello.name);
  const MemberInfo* old = membership_.find_name(hello.name);
  const MembershipPolicy& policy = options_.membership;
  if (old != nullptr) {
    if (policy.replace_ms == 0 || !hello.empty || silent_.silent_ms(old->id) < policy.replace_ms)
      return;
  } else if (admission == nullptr && !policy.admits(hello.name)) {
    return;
  }
  const bool admitted = admission != nullptr;
  const MemberInfo member{id, hello.name, admitted ? admission->address : hello.raft_address};
  const raft::NodeId replaced = old != nullptr ? old->id : raft::kNoNode;
  const raft::Member* before = raft_->configuration().find(replaced);
  const bool auto_promote = admitted            ? !admission->learner
                            : before != nullptr ? before->voter || before->auto_promote
                                                : true;
  auto check = std::make_shared<VoterCheck>();
  manager_.enqueue(
      [=, this](Membership* membership, raft::Configuration* configuration) {
        if (replaced) {
          if (membership->find(replaced) == nullptr) return Status(Code::kNotFound, "was removed");
          if (silent_.silent_ms(replaced) < options_.membership.replace_ms)
            return Status(Code::kConflict, "the member is responding again");
          configuration->remove(replaced);
          membership->remove(replaced);
        }
        if (!admitted) {
          if (Status s = membership->admit({member.name, member.address, false}); !s) return s;
        }
        if (Status s = membership->bind(member); !s) return s;
        configuration->set({.id = member.id, .voter = false, .auto_promote = auto_promote});
        std::string code;
        return check_voters(*configuration, check.get(), &code);
      },
      UINT64_MAX,
      [member, replaced](const Status& status) {
        KVS_LOG(kInfo, "node", "binding name={} id={:016x} instead of id={:016x}: {}", member.name,
                member.id.value, replaced.value, status.to_string());
      });
}

// Removes one voter that has been silent for too long.
void Node::remove_silent(uint64_t now_ms) {
  silent_.look(raft_->peers(), now_ms);
  const raft::NodeId id = silent_.to_remove(raft_->configuration(), options_.membership);
  if (!id || removes_silent_) return;
  removes_silent_ = true;
  auto check = std::make_shared<VoterCheck>();
  manager_.enqueue(
      [this, id, check](Membership* membership, raft::Configuration* configuration) {
        if (configuration->voter_count() <= SilentMembers::kVotersMin)
          return Status(Code::kConflict, "too few voters would remain");
        if (silent_.silent_ms(id) < options_.membership.remove_silent_ms)
          return Status(Code::kConflict, "the member is responding again");
        configuration->remove(id);
        membership->remove(id);
        std::string code;
        return check_voters(*configuration, check.get(), &code);
      },
      now_ms + kRemovalTimeoutMs,
      [this, id](const Status& status) {
        removes_silent_ = false;
        KVS_LOG(kWarn, "node", "removing unresponsive member id={:016x}: {}", id.value,
                status.to_string());
      });
}

// Handles a report that a member was reached at an address other than its configured one.
void Node::control_moved(ControlPtr control) {
  JsonFields args(control->json);
  const std::string name = args.string("node_id"), address = args.string("address");
  if (!args.error().empty()) return control->finish(Code::kInvalid, args.error());
  auto shared = std::make_shared<ControlPtr>(std::move(control));
  manager_.enqueue(
      [name, address](Membership* membership, raft::Configuration*) {
        const MemberInfo* member = membership->find_name(name);
        if (member == nullptr) return Status(Code::kNotFound, "not a member");
        return membership->record_move(member->id, address);
      },
      (*shared)->deadline_ms,
      [shared](const Status& status) { (*shared)->finish(status.code(), status.message()); });
}

}  // namespace kvstore::node
