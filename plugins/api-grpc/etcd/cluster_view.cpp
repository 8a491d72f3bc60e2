#include "etcd/cluster_view.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include <nlohmann/json.hpp>

namespace kvstore::grpc::etcd {
namespace {

MemberView to_member_view(const nlohmann::json& member, const std::string& api_name) {
  MemberView view;
  view.name = member.value("node_id", "");
  view.node_id = std::stoull(member.value("id", "0"), nullptr, 16);
  view.peer_address = member.value("address", "");
  if (member.contains("api_addresses"))
    view.client_address = member["api_addresses"].value(api_name, "");
  view.is_pending = member.value("role", "") == "pending";
  view.is_voter = member.value("role", "") == "voter";
  view.is_learner = member.value("stays_learner", false);
  const bool is_healthy = member.value("healthy", false);
  view.is_replicating = is_healthy && member.value("state", "") == "replicate";
  return view;
}

ClusterView to_cluster_view(const nlohmann::json& status, const std::string& api_name) {
  ClusterView view;
  for (const nlohmann::json& member : status.at("members")) {
    // Clients would use a host-only node as an endpoint.
    if (member.value("role", "") == "host") continue;
    view.members[member_id_of(member)] = to_member_view(member, api_name);
    if (member.value("healthy", false) && member.value("space_low", false))
      view.alarms.insert({member_id_of(member), "NOSPACE"});
  }
  for (const nlohmann::json& alarm : status.value("alarms", nlohmann::json::array()))
    view.raised_alarms.insert(
        {alarm.at("member").get<uint64_t>(), alarm.at("alarm").get<std::string>()});
  view.alarms.insert(view.raised_alarms.begin(), view.raised_alarms.end());
  view.self = member_id_of(status.at("node"));
  if (!status.at("leader").is_null()) view.leader = member_id_of(status.at("leader"));
  status.at("term").get_to(view.term);
  status.at("commit_index").get_to(view.commit_index);
  status.at("applied_index").get_to(view.applied_index);
  status.at("revision").get_to(view.revision);
  status.at("compacted_revision").get_to(view.compacted_revision);
  view.earlier_compacted_revision =
      status.value("earlier_compacted_revision", view.compacted_revision);
  status.at("db_bytes").get_to(view.db_bytes);
  if (status.contains("quota")) {  // an older host has none
    status["quota"].at("bytes").get_to(view.db_bytes);
    status["quota"].at("bytes_max").get_to(view.db_bytes_max);
  }
  return view;
}

Task<ClusterView> view_cluster_as(Call& call, std::optional<kvs_call> caller) {
  nlohmann::json request = nlohmann::json::object();
  request["maintenance"] = true;
  // Anyone can cause the plugin's own call, so it must not wait for the leader.
  if (!caller) request["local"] = true;
  const nlohmann::json status = co_await control(call, caller, "cluster.status", request);
  ClusterView view = to_cluster_view(status, call.context().name);
  // Clients compare the header with the rest of the response.
  call.node().member_id = view.self;
  raise_to(&call.keyspace().term, view.term);
  co_return std::move(view);
}

}  // namespace

uint64_t member_id_of(const nlohmann::json& member) {
  return std::stoull(member.value("admission_id", member.value("id", "0")), nullptr, 16);
}

Task<ClusterView> view_cluster(Call& call) {
  return view_cluster_as(call, engine_call(call));
}

Task<ClusterView> view_cluster_openly(Call& call) {
  return view_cluster_as(call, kOwnCall);
}

Task<ClusterView> view_cluster_linearizably(Call& call) {
  co_await api::read_revision(call, engine_call(call), read_options(KVS_READ_LINEARIZABLE));
  ClusterView view = co_await view_cluster(call);
  co_return std::move(view);
}

}  // namespace kvstore::grpc::etcd
