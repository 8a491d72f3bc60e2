// etcd's Cluster service.
//
// The response to a change is the earlier member list with that change applied.  A second request
// for the list could fail although the change was made.
#include <algorithm>
#include <vector>

#include <kvstore/sdk/text/peer_url.hpp>
#include <kvstore/sdk/tls.hpp>

#include <etcd/cluster.pb.h>
#include <nlohmann/json.hpp>

#include "etcd/cluster_view.hpp"
#include "services.hpp"

namespace kvstore::grpc::etcd {
namespace {

std::string member_url(bool uses_tls, const std::string& address) {
  if (address.starts_with(sdk::kUnixPrefix))
    return (uses_tls ? "unixs://" : "unix://") + address.substr(sdk::kUnixPrefix.size());
  return (uses_tls ? "https://" : "http://") + address;
}

// Returns the one address of a member, which its own flags select too.  tls.peers decides on TLS.
std::string parse_peer_urls(const google::protobuf::RepeatedPtrField<std::string>& urls) {
  const auto invalid = [] {
    return etcd_error(Code::kInvalidArgument, "given member URLs are invalid");
  };
  std::vector<std::pair<bool, sdk::HostPort>> usable;
  for (const std::string& url : urls) {
    if (url.starts_with("unix://") || url.starts_with("unixs://")) continue;
    const bool has_tls = url.starts_with("https://");
    if (!has_tls && !url.starts_with("http://")) throw invalid();
    const auto address = sdk::parse_host_port(url.substr(url.find("//") + 2));
    if (!address) throw invalid();
    usable.emplace_back(has_tls, *address);
  }
  if (usable.empty()) throw invalid();
  const auto rank = [](const auto& url) { return sdk::peer_url_rank(url.first, url.second); };
  return std::ranges::min(usable, {}, rank).second.text();
}

MemberView& require_member(ClusterView* cluster, uint64_t id) {
  const auto found = cluster->members.find(id);
  if (found == cluster->members.end()) throw etcd_error(Code::kNotFound, "member not found");
  return found->second;
}

// Where TLS is optional, client URLs have the scheme of the call, because a client uses one scheme
// for all endpoints.
void describe_member(const Call& call, uint64_t id, const MemberView& member, pb::Member* out) {
  const sdk::Tls peers(call.context().host.raw(), KVS_TLS_PEERS);
  const sdk::Tls clients(call.context().host.raw(), KVS_TLS_CLIENTS);
  const bool needs_tls = clients.mode() == KVS_TLS_REQUIRED && !call.context().options.is_plain;
  out->set_id(id);
  if (!member.is_pending) out->set_name(member.name);  // clients show it as unstarted otherwise
  out->add_peerurls(member_url(peers.mode() == KVS_TLS_REQUIRED, member.peer_address));
  if (!member.client_address.empty())
    out->add_clienturls(
        member_url(needs_tls || call.metadata().is_encrypted, member.client_address));
  out->set_islearner(member.is_learner);
}

template <typename Response>
void describe_members(const Call& call, const ClusterView& cluster, Response* response) {
  set_header(call, cluster.revision, response->mutable_header());
  for (const auto& [id, member] : cluster.members)
    describe_member(call, id, member, response->add_members());
}

// Sets the address and role of an existing member.  Waits at most `wait_ms` until it has the role.
Task<> change_member(Call& call, const MemberView& member, uint64_t wait_ms) {
  nlohmann::json change;
  change["node_id"] = member.name;
  change["address"] = member.peer_address;
  change["learner"] = member.is_learner;
  change["existing"] = true;
  change["timeout_ms"] = wait_ms;
  co_await control(call, "cluster.add", change);
}

Task<> member_list(Call& call, const pb::MemberListRequest& request,
                   pb::MemberListResponse* response) {
  if (!request.linearizable()) co_await await_first_catch_up(call);
  auto view = call.context().options.open_member_list ? view_cluster_openly : view_cluster;
  if (request.linearizable()) view = view_cluster_linearizably;
  const ClusterView cluster = co_await view(call);
  describe_members(call, cluster, response);
}

// Returns the arguments that cluster.add and cluster.remove have in common.
nlohmann::json new_change(const Call& call) {
  constexpr uint64_t kStableMs = 5'000;  // as in etcd
  nlohmann::json change;
  if (call.context().options.strict_reconfig_check) change["stable_ms"] = kStableMs;
  return change;
}

Task<> member_add(Call& call, const pb::MemberAddRequest& request,
                  pb::MemberAddResponse* response) {
  MemberView member;
  member.peer_address = parse_peer_urls(request.peerurls());
  member.is_learner = request.islearner();
  ClusterView cluster = co_await view_cluster_linearizably(call);
  nlohmann::json change = new_change(call);
  change["address"] = member.peer_address;
  change["learner"] = member.is_learner;
  change["count_new"] = true;
  const nlohmann::json added = co_await control(call, "cluster.add", change);
  const uint64_t id = member_id_of(added);
  cluster.members[id] = member;
  describe_member(call, id, member, response->mutable_member());
  describe_members(call, cluster, response);
}

Task<> member_remove(Call& call, const pb::MemberRemoveRequest& request,
                     pb::MemberRemoveResponse* response) {
  ClusterView cluster = co_await view_cluster_linearizably(call);
  nlohmann::json change = new_change(call);
  // The log advises removing a wiped member, and names it by its node's id.
  uint64_t id = request.id();
  for (const auto& [listed_id, member] : cluster.members) {
    if (member.node_id == request.id()) id = listed_id;
  }
  change["node_id"] = require_member(&cluster, id).name;
  try {
    co_await control(call, "cluster.remove", change);
  } catch (const EngineError& error) {
    const auto is_voter = [](const auto& entry) { return entry.second.is_voter; };
    const bool is_last = std::ranges::count_if(cluster.members, is_voter) == 1;
    if (error.code != "quorum_loss" || !is_last || !call.context().options.etcd_rules) throw;
    throw etcd_error(Code::kFailedPrecondition,
                     "re-configuration failed due to not enough started members");
  }
  cluster.members.erase(id);
  describe_members(call, cluster, response);
}

void check_member_move(const ClusterView& cluster, uint64_t id, const std::string& address) {
  for (const auto& [other_id, other] : cluster.members) {
    if (other.peer_address == address)
      throw etcd_error(Code::kFailedPrecondition, "Peer URLs already exists");
  }
  // The followers would send their acknowledgements of this change to the new address.
  if (id == cluster.leader && cluster.members.size() > 1) {
    throw Status(Code::kFailedPrecondition,
                 "cannot change the peer URL of the leader: use move-leader first");
  }
}

Task<> member_update(Call& call, const pb::MemberUpdateRequest& request,
                     pb::MemberUpdateResponse* response) {
  const std::string address = parse_peer_urls(request.peerurls());
  ClusterView cluster = co_await view_cluster_linearizably(call);
  MemberView& member = require_member(&cluster, request.id());
  if (address != member.peer_address) {
    check_member_move(cluster, request.id(), address);
    member.peer_address = address;
    if (member.is_pending) {
      co_await change_member(call, member, 0);
    } else {
      // etcd's users restart the member afterwards, but cluster.add requires it to respond first.
      nlohmann::json change;
      change["node_id"] = member.name;
      change["address"] = address;
      co_await control(call, "cluster.moved", change);
    }
  }
  describe_members(call, cluster, response);
}

Task<> member_promote(Call& call, const pb::MemberPromoteRequest& request,
                      pb::MemberPromoteResponse* response) {
  constexpr uint64_t kWaitMs = 3'000;  // after this, the promotion continues in the background
  ClusterView cluster = co_await view_cluster_linearizably(call);
  MemberView& member = require_member(&cluster, request.id());
  if (!member.is_learner)
    throw etcd_error(Code::kFailedPrecondition, "can only promote a learner member");
  if (!member.is_replicating) {
    throw etcd_error(Code::kFailedPrecondition,
                     "can only promote a learner member which is in sync with leader");
  }
  member.is_learner = false;
  co_await change_member(call, member, kWaitMs);
  describe_members(call, cluster, response);
}

}  // namespace

void add_cluster_service(Router* router) {
  router->add(kProtocol, "/etcdserverpb.Cluster/MemberList", member_list);
  router->add(kProtocol, "/etcdserverpb.Cluster/MemberAdd", member_add);
  router->add(kProtocol, "/etcdserverpb.Cluster/MemberRemove", member_remove);
  router->add(kProtocol, "/etcdserverpb.Cluster/MemberUpdate", member_update);
  router->add(kProtocol, "/etcdserverpb.Cluster/MemberPromote", member_promote);
}

}  // namespace kvstore::grpc::etcd
