#include "controller/keyspaces/host_feeder.hpp"

#include <algorithm>
#include <utility>

#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "controller/keyspaces/local_replicas.hpp"
#include "node/json_bytes.hpp"

namespace kvstore::node {

Status default_not_hosted(const Membership& membership) {
  std::vector<std::string> names;
  for (const MemberInfo& member : membership.members()) {
    if (!member.host_only) names.push_back(member.name);
  }
  return {Code::kUnreachable, fmt::format("this node does not host the keyspace 'default': use {}",
                                          fmt::join(names, ", "))};
}

void HostFeeder::tick(uint64_t now_ms, FunctionRef<void(ControlPtr)> submit) {
  if (!ctx_.raft().leader_ready()) return;
  std::erase_if(hosts_, [this](const auto& host) {
    return !host.second.is_sending && ctx_.membership().find(host.first) == nullptr;
  });
  // A copy has the applied membership.  Without the node's own entry, it would look like the state
  // of a member.
  const raft::RaftNode& raft = ctx_.raft();
  if (raft.configuration_change_pending() ||
      raft.configuration_at(raft.applied_index()) != raft.configuration())
    return;
  const std::vector<MemberInfo>& members = ctx_.membership().members();
  if (std::ranges::none_of(members, &MemberInfo::host_only)) return;
  observe_changes();
  for (const MemberInfo& member : members) {
    if (!member.host_only) continue;
    Host& host = hosts_[member.id];
    if (now_ms >= host.next_poll_ms) poll(member.id, now_ms);
    if (!host.applied || *host.applied >= changed_) continue;
    if (host.is_sending || now_ms < host.next_send_ms) continue;
    host.is_sending = true;
    ctx_.ports().snapshot->send(member.id, ctx_.raft().term());
  }
  if (!removed_replicas_.empty())
    submit(removal_report(std::exchange(removed_replicas_, {}), now_ms));
}

void HostFeeder::observe_changes() {
  const AppliedReport& applied = ctx_.applied();
  const uint64_t rules = applied.rules != nullptr ? applied.rules->revision() : 0;
  const auto now =
      std::tie(catalog_->version, rules, applied.feature_level, ctx_.raft().configuration());
  if (seen_ == now) return;
  seen_ = now;
  changed_ = applied.index;
}

void HostFeeder::poll(raft::NodeId node, uint64_t now_ms) {
  hosts_[node].next_poll_ms = now_ms + kPollMs;
  std::string arguments;
  // A leader that is still applying may not know the last change.
  if (ctx_.raft().log().term_at(ctx_.applied().index) == ctx_.raft().term())
    arguments =
        text_of(nlohmann::json{{"token", hosts_[node].token}, {"changed_index", changed_.value}});
  auto on_response = [this, node](ControlOutcome&& outcome) {
    const auto host = hosts_.find(node);
    if (host == hosts_.end()) return;
    auto json = sdk::parse_json<nlohmann::json>(outcome.json);
    // A node that does not respond gets no snapshot, which could occupy the sender for long.
    host->second.applied.reset();
    if (!json.is_object() || !json["applied_index"].is_number_unsigned()) return;
    host->second.applied = raft::Index{json["applied_index"].get<uint64_t>()};
    if (json["token"].is_number_unsigned()) host->second.token = json["token"];
    for (const nlohmann::json& id : json["removed"]) {
      if (id.is_number_unsigned()) removed_replicas_.push_back(id);
    }
  };
  forwarder_.ask_member(node,
                        own_request(Addressee::kMember, kLocalReplicasVerb, std::move(arguments),
                                    now_ms + kPollMs, std::move(on_response)));
}

bool HostFeeder::on_sent(raft::NodeId peer, Code code, raft::LogId last) {
  const auto found = hosts_.find(peer);
  if (found == hosts_.end()) return false;
  Host& host = found->second;
  host.is_sending = false;
  if (code == Code::kOk) {
    host.applied = last.index;
  } else {
    host.next_send_ms = ctx_.now_ms() + kPollMs;
  }
  return true;
}

bool HostFeeder::has_copy(raft::NodeId node) const {
  const auto found = hosts_.find(node);
  return found != hosts_.end() && found->second.applied > raft::Index{0};
}

}  // namespace kvstore::node
