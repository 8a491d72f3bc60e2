#include "controller/controller.hpp"

#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/advice.hpp"
#include "base/log.hpp"
#include "controller/keyspaces/keyspace_settings.hpp"
#include "controller/members/handshake_check.hpp"

namespace kvstore::node {

Controller::Controller(Node* node, ClusterOptions options, const wire::ClusterId& new_cluster,
                       TopologyPublisher::Observer on_topology)
    : node_(*node),
      options_(std::move(options)),
      topology_(ctx_, catalog_, group_.peers, std::move(on_topology)),
      formation_(ctx_, options_, group_.peers, group_.dialer, group_.view, new_cluster,
                 std::bind_front(&Node::stop_for, node)),
      recovery_(node, catalog_, replicas_, rebuild_, new_cluster) {
  add_verbs();
  refresh_catalog();
}

void Controller::add_verbs() {
  static constexpr VerbHandler<Controller> kHandlers[] = {
      {"cluster.add", call_part<&Controller::changes_, &MemberChanges::add>},
      {"cluster.remove", call_part<&Controller::changes_, &MemberChanges::remove>},
      {"cluster.moved", call_part<&Controller::changes_, &MemberChanges::moved>},
      // A version without keyspaces has only the verbs above.
      {"cluster.replace", call_part<&Controller::keyspaces_, &KeyspaceVerbs::replace>},
      {"cluster.drain", call_part<&Controller::keyspaces_, &KeyspaceVerbs::drain>},
      {"cluster.rebuild", call_part<&Controller::rebuild_, &MemberRebuild::rebuild>},
      {"cluster.recover", call_part<&Controller::recovery_, &ClusterRecovery::recover>},
      {kRefoundVerb, call_part<&Controller::recovery_, &ClusterRecovery::recover>},
      {kPositionVerb, call_part<&Controller::recovery_, &ClusterRecovery::position>},
      {"keyspace.create", call_part<&Controller::keyspaces_, &KeyspaceVerbs::create>},
      {"keyspace.update", call_part<&Controller::keyspaces_, &KeyspaceVerbs::update>},
      {"keyspace.delete", call_part<&Controller::keyspaces_, &KeyspaceVerbs::remove>},
      {"keyspace.recover", call_part<&Controller::keyspaces_, &KeyspaceVerbs::recover>},
      {"keyspace.move", call_part<&Controller::keyspaces_, &KeyspaceVerbs::move>},
      {"keyspace.rebalance", call_part<&Controller::keyspaces_, &KeyspaceVerbs::rebalance>},
      {"keyspace.list", call_part<&Controller::keyspaces_, &KeyspaceVerbs::list>},
      {"keyspace.get", call_part<&Controller::keyspaces_, &KeyspaceVerbs::get>},
      {"keyspace.follow", call_part<&Controller::keyspaces_, &KeyspaceVerbs::follow>},
      {kReplicaRemovedVerb, call_part<&Controller::keyspaces_, &KeyspaceVerbs::drop_removed>},
      {kLocalReplicasVerb,
       [](Controller& self, ControlPtr call) { self.describe_replicas(std::move(call)); }},
  };
  static_assert(handles_all_verbs(Verb::Server::kCluster, kHandlers));
  for (const VerbHandler<Controller>& handler : kHandlers) {
    group_.router.add(handler, this);
  }
}

void Controller::describe_replicas(ControlPtr control) {
  const uint64_t token = ctx_.is_host_only() ? group_.reads.on_poll(*control) : 0;
  replicas_.describe(std::move(control), token);
}

// ---- Events

void Controller::tick(uint64_t now_ms) {
  const auto submit = [this](ControlPtr report) { group_.router.control(std::move(report)); };
  copies_.tick(now_ms);
  changes_.tick(now_ms);
  for (ControlPtr& report : search_.search_members(now_ms)) submit(std::move(report));
  automatic_.remove_silent(now_ms);
  search_.tick(now_ms);
  group_.dialer.tick();
  claim_.expire(now_ms);
  catalog_check_.tick(now_ms, submit);
  replicas_.tick(now_ms, submit);
  feeder_.tick(now_ms, submit);
  keyspaces_.tick();
  monitor_.tick(now_ms);
  rebuild_.tick(now_ms);
  keeper_.tick(now_ms);
  recovery_.tick(now_ms);
  changes_.settle_removals();
}

void Controller::on_connection(raft::NodeId peer, Connection event) {
  switch (event) {
    case Connection::kOpened:
      topology_.on_connected(peer);
      // The voters of a new cluster elect their first leader without waiting for a timeout.
      if (ctx_.raft().log().last().index.value == 1 && !ctx_.raft().leader())
        ctx_.step(raft::Campaign{});
      return;
    case Connection::kClosed:
      topology_.invalidate();
      return changes_.settle_removals();
    case Connection::kWritable:
      return topology_.on_writable(peer);
  }
}

void Controller::on_handshake(const wire::Handshake& handshake) {
  topology_.invalidate();
  automatic_.bind_joining_node(handshake, group_.level.required());
}

void Controller::on_foreign_handshake(const wire::Handshake& handshake) {
  const wire::ClusterId& own = ctx_.identity().cluster;
  if (was_declared_lost(ctx_.identity(), ctx_.membership(), handshake)) return;
  const bool is_replaced = std::ranges::any_of(handshake.members, [this](const auto& member) {
    return member.address == ctx_.identity().raft_address && member.id != ctx_.identity().id.value;
  });
  if (is_recovered_from(handshake.recoveries, own) && !is_replaced)
    return recovery_.follow(handshake.cluster);
  if (!is_recovered_from(own, handshake.cluster) &&
      !is_recovered_from(ctx_.membership().recoveries(), handshake.cluster))
    claim_.on_handshake(handshake);
}

void Controller::on_rejected(const Status& why, raft::NodeId dialed, bool by_peer) {
  search_.on_rejected(why, dialed, by_peer);
  if (by_peer) copies_.on_rejected(why, dialed);
  // An empty node may still take part in a new cluster.
  if (by_peer && is_removal(why) && !ctx_.is_empty()) node_.on_removed();
}

void Controller::set_api_addresses(std::vector<std::pair<std::string, std::string>> addresses) {
  node_.set_api_addresses(std::move(addresses));
  topology_.invalidate();
}

void Controller::on_state_changed() {
  refresh_catalog();
  // A verb may report this catalog before the next flush.  Calls must already be routed by it.
  topology_.publish_if_changed();
}

void Controller::refresh_catalog() {
  const uint64_t version = catalog_->version;
  if (Status s = catalog_.refresh(); !s.ok()) node_.stop_for(s);
  if (catalog_->version != version) group_.reserve.share_among(catalog_->most_replicas_on_a_node());
}

void Controller::on_removed() {
  KVS_LOG(kWarn, "node", "{}", advice().removed);
}

void Controller::on_flushed() {
  if (ctx_.removed()) changes_.settle_removals();
  topology_.publish_if_changed();
}

// ---- Health and status

Status Controller::check_serving() const {
  if (claim_.active()) return {Code::kUnreachable, claim_.problem()};
  if (ctx_.is_host_only() && !ctx_.draining()) return default_not_hosted(ctx_.membership());
  return Status();
}

MissingLeader Controller::missing_cluster() const {
  if (std::string why = copies_.problem(); !why.empty()) return {"membership", std::move(why)};
  return formation_.missing_cluster();
}

bool Controller::awaits_voter() const {
  return std::ranges::any_of(ctx_.membership().admissions(), [](const Admission& node) {
    return !node.learner && !node.host_only;
  });
}

void Controller::check_health(Report report) const {
  report("cluster", claim_.problem(), /*is_required=*/true);
  // A stand-in has no cluster id, but a supervisor must not take its disk for empty.
  if (!options_.repair_problem.empty() && !ctx_.identity().joined())
    report("damage", options_.repair_problem, /*is_required=*/false);
  if (const std::string why = replicas_.one_way_link(); !why.empty())
    report("replication", why, /*is_required=*/true);
  if (catalog_->replicas_on(ctx_.identity().id) != 0)
    report("keyspaces", replicas_.problem(), /*is_required=*/false);
  if (const std::string why = replicas_.standby_problem(); !why.empty())
    report("standby", why, /*is_required=*/false);
}

Supervisor::Advice Controller::advice() const {
  return {.removed = fmt::format("'{}' was removed from the cluster: to rejoin, empty its data "
                                 "directory and add it again{}",
                                 ctx_.identity().name, kHowToEmpty),
          .reverted =
              fmt::format("remove it, empty its data directory and add it again{}", kHowToEmpty),
          .silent =
              "is connected but does not respond: check whether its process is suspended or "
              "overloaded, and whether it can reach the leader",
          .lost_quorum =
              "'Recovering from a lost quorum' in docs/operate/recovery.md, which uses "
              "'kvstore-client cluster recover'"};
}

std::string Controller::delay_of(const MemberInfo& member) const {
  if (!member.host_only || feeder_.has_copy(member.id)) return "";
  return fmt::format("'{}' has not confirmed its copy of the catalog yet", member.name);
}

void Controller::describe(nlohmann::ordered_json* status) const {
  if (!catalog_->keyspaces.empty()) (*status)["other_keyspaces"] = catalog_->keyspaces.size();
  // The keyspaces can outlive the quorum of `default`, and must then still be found for a snapshot.
  if (ctx_.raft().leader()) return;
  for (const Keyspace& keyspace : catalog_->keyspaces) {
    nlohmann::ordered_json settings{{"replicas", keyspace.grows ? 0 : keyspace.wanted_among(0)}};
    describe_settings(keyspace, &settings);
    (*status)["known_keyspaces"].push_back({{"name", keyspace.name},
                                            {"cluster_id", cluster_id_text(keyspace.cluster)},
                                            {"settings", std::move(settings)}});
  }
}

}  // namespace kvstore::node
