#include "controller/members/copy_check.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "base/log.hpp"
#include "controller/members/handshake_check.hpp"

namespace kvstore::node {
namespace {

// Long enough to reach every node that runs, across a network.
constexpr uint64_t kProbationMs = 1'500;
// Long enough for the other copies to start.
constexpr uint64_t kLongProbationMs = 10'000;

}  // namespace

CopyCheck::CopyCheck(Node* node, const ClusterOptions& options) : node_(*node) {
  for (const std::string& address : options.peers) listed_[provisional_id(address)] = address;
  for (const ListedNode& one : options.initial_members)
    listed_[provisional_id(one.address)] = one.address;
  listed_.erase(provisional_id(ctx_.identity().raft_address));
  // The node decodes its membership only later, and then dials the members at once.
  const Result<Membership> recorded = Membership::decode(ctx_.raft().configuration());
  ctx_.mutable_identity().is_on_probation = recorded && former_place(*recorded) != nullptr;
  ctx_.mutable_identity().moved_at_index = ctx_.raft().log().last().index.value;
}

const MemberInfo* CopyCheck::former_place(const Membership& membership) const {
  const Identity& self = ctx_.identity();
  const MemberInfo* own = membership.find(self.id);
  // A node without peers cannot mix with any.
  const bool has_moved = has_moved_ && own != nullptr && own->address != self.raft_address &&
                         membership.members().size() > 1 && !self.is_original(own->address);
  return has_moved ? own : nullptr;
}

void CopyCheck::add_addresses(std::map<raft::NodeId, std::string>* wanted) const {
  if (!ctx_.identity().is_on_probation) return;
  *wanted = listed_;
  for (const MemberInfo& member : ctx_.membership().members()) {
    if (member.address != ctx_.identity().raft_address)
      (*wanted)[provisional_id(member.address)] = member.address;
  }
}

// If the settings expect the members elsewhere, but they have not moved, their copies may follow.
uint64_t CopyCheck::probation_ms() const {
  const auto responds = [this](raft::NodeId id) {
    const Dialed* there = group_.peers.dialed(id);
    return there != nullptr && there->found;
  };
  const bool has_stayed = std::ranges::any_of(
      ctx_.membership().members(),
      [&](const MemberInfo& member) { return responds(provisional_id(member.address)); });
  // After a power cut, the others take a while to notice that the old connection is dead.
  const bool is_still_connected =
      std::ranges::any_of(ctx_.membership().members(), [&](const MemberInfo& member) {
        const Dialed* there = group_.peers.dialed(provisional_id(member.address));
        return there != nullptr && is_duplicate(there->refused);
      });
  if (is_still_connected && !has_stayed) return UINT64_MAX;
  const bool is_awaited = std::ranges::any_of(listed_, [&](const auto& one) {
    return ctx_.membership().find_address(one.second) == nullptr && !responds(one.first);
  });
  return has_stayed && is_awaited ? kLongProbationMs : kProbationMs;
}

void CopyCheck::tick(uint64_t now_ms) {
  if (!since_ms_) since_ms_ = now_ms;
  const bool has_moved = former_place(ctx_.membership()) != nullptr;
  if (has_moved && ctx_.raft().reverted())
    return leave_original("it lacks entries that the original has acknowledged");
  if (!ctx_.identity().is_on_probation || (has_moved && now_ms - *since_ms_ < probation_ms()))
    return;
  ctx_.mutable_identity().is_on_probation = false;
  group_.view.publish();
  group_.dialer.refresh();
}

void CopyCheck::on_rejected(const Status& why, raft::NodeId dialed) {
  const MemberInfo* own = former_place(ctx_.membership());
  if (own == nullptr) return;
  const bool is_former_place = dialed == provisional_id(own->address);
  if (is_former_place && why.code() == Code::kEnd) has_moved_ = false;
  if ((is_former_place && is_duplicate(why)) || is_outdated_copy(why) ||
      (comes_from_copy(why) && listed_.contains(dialed)))
    leave_original(why.message());
}

// All copies derive the same id, so they need no agreement.
void CopyCheck::leave_original(const std::string& evidence) {
  if (ctx_.failed()) return;
  Identity next = ctx_.identity();
  next.cluster = copied_cluster_id(next.cluster);
  next.original_addresses.clear();
  for (const MemberInfo& member : ctx_.membership().members())
    next.original_addresses.push_back(member.address);
  if (Status s = ctx_.ports().observer->save_identity(next); !s.ok()) return node_.stop_for(s);
  KVS_LOG(kWarn, "node", "this node is a copy, so it leaves cluster {} for cluster {}: {}",
          cluster_id_text(ctx_.identity().cluster), cluster_id_text(next.cluster), evidence);
  node_.stop_for({Code::kEnd, "the node restarts, because it is a copy"});
}

std::string CopyCheck::problem() const {
  const Identity& self = ctx_.identity();
  const MemberInfo* own = ctx_.membership().find(self.id);
  if (own == nullptr) return "";
  if (self.is_on_probation)
    return fmt::format("this node has a new address, and checks that it no longer runs at {}",
                       own->address);
  if (!self.is_original(own->address) || group_.peers.refusal().empty()) return "";
  return fmt::format(
      "'{}' has run at {} since this copy of its data directory was made. To run a copy of the "
      "cluster, start the copies of a majority, and list them in --peers. To add a member, use an "
      "empty directory and a new name",
      self.name, own->address);
}

}  // namespace kvstore::node
