#include "node/status/recent_events.hpp"

#include <utility>

#include "node/json_bytes.hpp"

namespace kvstore::node {

RecentEvents::RecentEvents(const Context& ctx) : ctx_(ctx) {
  add("started", ctx.identity().name);
}

void RecentEvents::list(ControlPtr control) const {
  nlohmann::ordered_json out;
  for (const Event& event : events_) {
    out["events"].push_back({{"time_ms", event.time_ms},
                             {"term", event.term.value},
                             {"type", event.type},
                             {"node_id", event.node}});
  }
  control->finish(Code::kOk, {}, text_of(out));
}

void RecentEvents::on_role_changed() {
  const MemberInfo* leader = ctx_.membership().find(ctx_.raft().leader());
  if (leader == nullptr) {
    if (!leader_.empty()) add("leader_lost", std::exchange(leader_, {}));
  } else if (leader_.empty() || leader_term_ != ctx_.raft().term()) {
    leader_ = leader->name;
    leader_term_ = ctx_.raft().term();
    add("leader", leader_);
  }
}

void RecentEvents::on_configuration_changed() {
  // A node that starts or joins learns of changes that happened long ago.
  const bool is_recent = members_.contains(ctx_.identity().id);
  std::erase_if(members_, [&](const auto& entry) {
    const bool is_removed = ctx_.membership().find(entry.first) == nullptr;
    if (is_removed && is_recent) add("removed", entry.second.name);
    return is_removed;
  });
  for (const MemberInfo& member : ctx_.membership().members()) {
    Member& known = members_[member.id];
    known.name = member.name;
    const char* role = role_of(member, ctx_.raft().configuration());
    if (std::exchange(known.role, role) != role && is_recent) add(role, member.name);
  }
  on_role_changed();  // a joining node knows its leader before it knows any name
}

void RecentEvents::on_connection(raft::NodeId peer, bool is_connected) {
  const auto found = members_.find(peer);
  if (found == members_.end() || found->second.is_disconnected != is_connected) return;
  found->second.is_disconnected = !is_connected;
  add(is_connected ? "reconnected" : "disconnected", found->second.name);
}

void RecentEvents::add(std::string type, std::string node) {
  if (events_.size() == kEventsMax) events_.pop_back();
  events_.push_front(
      {ctx_.ports().clock->wall_ms(), ctx_.raft().term(), std::move(type), std::move(node)});
}

}  // namespace kvstore::node
