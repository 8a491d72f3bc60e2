#include "runtime/peers/peer_authenticator.hpp"

#include <algorithm>
#include <map>
#include <mutex>
#include <string_view>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "plugin/slice.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr std::string_view kNodePrincipalPrefix = "node:";
// A certificate that matches tls.peer_names and contains no node name.
constexpr std::string_view kAnyNodePrincipal = "node:*";

plugin::Metric refusal_counter(const kvs_metrics* metrics, const char* reason) {
  return {metrics, KVS_METRIC_COUNTER, "kvstore_peer_handshakes_refused_total",
          "Handshakes of other nodes that were refused because of their identity.",
          fmt::format(R"(reason="{}")", reason)};
}

Status refuse_peer(const plugin::Metric& counter, std::string message) {
  counter.add(1);
  return {Code::kUnauthenticated, std::move(message)};
}

}  // namespace

// The members that other members know.  A lagging node may have missed that a name was added again,
// and may need that member as its leader.
class PeerAuthenticator::Witnesses {
 public:
  void record(const wire::Handshake& member, const Membership& membership) {
    const std::lock_guard lock(mutex_);
    lists_[member.node] = member.members;
    std::erase_if(lists_,
                  [&](const auto& list) { return membership.find({list.first}) == nullptr; });
  }

  bool vouch_for(const wire::Handshake& peer, const Membership& membership) {
    const std::lock_guard lock(mutex_);
    const auto is_peer = [&](const wire::HandshakeMember& listed) {
      return listed.id == peer.node && listed.name == peer.name;
    };
    return std::ranges::any_of(lists_, [&](const auto& list) {
      return membership.find({list.first}) != nullptr && std::ranges::any_of(list.second, is_peer);
    });
  }

 private:
  std::mutex mutex_;
  std::map<uint64_t, std::vector<wire::HandshakeMember>> lists_;  // by the id of their sender
};

PeerAuthenticator::PeerAuthenticator(bool required, const kvs_metrics* metrics)
    : required_(required),
      no_certificate_(refusal_counter(metrics, "no_certificate")),
      wrong_name_(refusal_counter(metrics, "wrong_name")),
      wrong_id_(refusal_counter(metrics, "wrong_id")),
      witnesses_(std::make_shared<Witnesses>()) {}

Result<wire::Handshake> PeerAuthenticator::authenticate(const kvs_handshake& handshake,
                                                        const std::string& self,
                                                        const Membership& membership) const {
  const std::string_view principal =
      KVS_COVERS(&handshake, principal) ? plugin::to_bytes(handshake.principal) : "";
  if (principal.empty() && required_) {
    return refuse_peer(no_certificate_,
                       fmt::format("'{0}' requires TLS between nodes, but the other node presented "
                                   "no certificate: set tls.dir on that node and use a transport "
                                   "with TLS, or set tls.peers=optional on '{0}'",
                                   self));
  }
  if (!principal.empty() && !principal.starts_with(kNodePrincipalPrefix)) {
    return refuse_peer(no_certificate_,
                       fmt::format("'{}' received the certificate of '{}', which is not a node: "
                                   "create one with 'kvstore-client cert node'",
                                   self, principal));
  }
  Result<wire::Handshake> remote = wire::decode_handshake(plugin::to_bytes(handshake.remote));
  if (!remote || principal.empty()) return remote;

  const std::string_view certified = principal.substr(kNodePrincipalPrefix.size());
  if (principal != kAnyNodePrincipal && certified != remote->name) {
    return refuse_peer(wrong_name_,
                       fmt::format("'{0}' presented the certificate of '{1}': set its tls.dir to "
                                   "the certificates of '{0}'",
                                   remote->name, certified));
  }
  const MemberInfo* owner = membership.find({remote->node});
  if (owner != nullptr && owner->name != remote->name) {
    return refuse_peer(wrong_id_,
                       fmt::format("'{}' presented the id {:016x}, which belongs to '{}': start it "
                                   "with its own data directory",
                                   remote->name, remote->node, owner->name));
  }
  if (owner != nullptr) witnesses_->record(*remote, membership);
  // validate_handshake() refuses a removed id, and a node without a cluster until it is admitted.
  const bool claims_new_id =
      remote->cluster != wire::ClusterId{} && !membership.is_removed({remote->node});
  if (claims_new_id && membership.is_retired_name(remote->name) &&
      !witnesses_->vouch_for(*remote, membership)) {
    return refuse_peer(wrong_name_,
                       fmt::format("the certificate of '{}' belongs to a former member: empty its "
                                   "data directory and add it again",
                                   remote->name));
  }
  return remote;
}

}  // namespace kvstore::node::runtime
