#include "runtime/peers/transport_host.hpp"

#include <utility>

#include "base/log.hpp"
#include "controller/members/handshake_check.hpp"
#include "plugin/slice.hpp"
#include "plugin/status.hpp"
#include "wire/replica_frame.hpp"

namespace kvstore::node::runtime {

void TransportHost::set_policy(const MembershipPolicy& policy) {
  std::lock_guard lock(mutex_);
  policy_ = policy;
}

void TransportHost::set_holdings(const std::vector<raft::Holding>& holdings) {
  std::lock_guard lock(mutex_);
  holdings_ = holdings;
}

void TransportHost::set_identity(const Identity& identity, const Membership& membership) {
  {
    std::lock_guard lock(mutex_);
    identity_ = identity;
    membership_ = membership;
  }
  if (transport_ == nullptr) return;
  Result<std::string> encoded = wire::encode_handshake(make_handshake(identity, membership));
  Status set = encoded ? transport_->set_handshake(*encoded) : encoded.status();
  if (!set.ok()) KVS_LOG(kError, "transport", "cannot update the handshake: {}", set.to_string());
}

void TransportHost::open_for_peers(Controller* controller, StreamFn on_stream) {
  std::lock_guard lock(mutex_);
  controller_ = controller;
  on_stream_ = std::move(on_stream);
}

Status TransportHost::send(raft::NodeId to, Lane lane, std::vector<wire::EncodedMessage> messages) {
  std::vector<plugin::TxMessage> batch;
  batch.reserve(messages.size());
  for (wire::EncodedMessage& message : messages) batch.push_back(std::move(message.parts));
  uint32_t accepted = 0;
  Status status =
      transport_->send(to.value, static_cast<uint32_t>(lane), std::move(batch), &accepted);
  uint64_t bytes = 0;
  for (uint32_t i = 0; i < accepted; ++i) bytes += messages[i].bytes;
  metrics_->on_sent(to, lane, accepted, bytes, messages.size() - accepted);
  return status;
}

Status TransportHost::set_peer(raft::NodeId id, const std::string& address) {
  sessions_.dialed(id.value);
  return transport_->peer_set(id.value, address);
}

void TransportHost::remove_peer(raft::NodeId id) {
  metrics_->set_connected(id, false);
  sessions_.forget(id.value);
  if (Status s = transport_->peer_remove(id.value); !s.ok()) {
    KVS_LOG(kError, "transport", "removing peer {:016x}: {}", id.value, s.to_string());
  }
}

void TransportHost::on_messages(std::span<plugin::RxMessage> messages) {
  enqueue(messages);
  raft_thread_->end_calls();
}

void TransportHost::process_messages(std::span<plugin::RxMessage> messages) {
  enqueue(messages);
  raft_thread_->run_calls();
}

void TransportHost::enqueue(std::span<plugin::RxMessage> messages) {
  std::vector<IncomingMessage> batch, for_replicas;
  batch.reserve(messages.size());
  for (plugin::RxMessage& m : messages) {
    metrics_->on_received({m.from}, m.payload.size());
    const bool is_for_replica = wire::is_replica_frame(m.payload.view());
    (is_for_replica ? for_replicas : batch).push_back({{m.from}, std::move(m.payload)});
  }
  if (!for_replicas.empty()) replicas_->on_frames(for_replicas);
  if (!batch.empty()) raft_thread_->post_messages(std::move(batch), /*more=*/true);
}

void TransportHost::post(std::function<void(Controller&)> event) {
  raft_thread_->post([this, event = std::move(event)] {
    Controller* controller = nullptr;
    {
      std::lock_guard lock(mutex_);
      controller = controller_;
    }
    if (controller != nullptr) event(*controller);
  });
}

void TransportHost::on_peer(const kvs_peer_event& event) {
  raft::NodeId peer{event.peer};
  const bool rejected = event.kind == KVS_PEER_REJECTED || event.kind == KVS_PEER_REJECTED_HERE;
  if (!rejected && !sessions_.is_current(event.peer, event.session)) return;
  switch (event.kind) {
    case KVS_PEER_CONNECTED:
      sessions_.set_connected(event.peer, true);
      metrics_->set_connected(peer, true);
      post([peer](Controller& to) { to.node().on_connected(peer); });
      break;
    case KVS_PEER_DISCONNECTED:
      sessions_.set_connected(event.peer, false);
      metrics_->set_connected(peer, false);
      post([peer](Controller& to) { to.node().on_disconnected(peer); });
      break;
    case KVS_PEER_WRITABLE:
      post([peer, lane = static_cast<Lane>(event.lane)](Controller& to) {
        to.node().on_peer_writable(peer, lane);
      });
      break;
    case KVS_PEER_REJECTED:
    case KVS_PEER_REJECTED_HERE: {
      const bool by_peer = event.kind == KVS_PEER_REJECTED;
      post([peer, by_peer,
            why = Status(plugin::to_code(event.why), std::string(plugin::to_bytes(event.message)))](
               Controller& to) { to.on_rejected(why, peer, by_peer); });
      break;
    }
    default:
      break;
  }
}

// Detects two processes with the same node id, which means that a data directory was copied.
Status TransportHost::check_duplicate_node(const wire::Handshake& remote) const {
  const std::string reached = sessions_.address_of(remote.node);
  if (reached.empty() || reached == remote.raft_address) return Status();
  return duplicate_node(remote.name, reached, remote.raft_address);
}

// CONFLICT when another node responds at the address of an admitted node.
Status TransportHost::check_admitted_name(const Membership& membership, raft::NodeId dialed,
                                          const wire::Handshake& remote) {
  for (const Admission& admission : membership.admissions()) {
    if (provisional_id(admission.address) != dialed || admission.name == remote.name) continue;
    if (admission.id) {
      if (admission.address == remote.raft_address) continue;
      return {Code::kConflict, fmt::format("the node at {} advertises {}: add it with that address",
                                           admission.address, remote.raft_address)};
    }
    return {Code::kConflict, fmt::format("the node at {} is called '{}', not '{}'",
                                         admission.address, remote.name, admission.name)};
  }
  return Status();
}

Result<kvs_node_id> TransportHost::on_handshake(const kvs_handshake& handshake) {
  Identity identity;
  Membership membership;
  MembershipPolicy policy;
  std::vector<raft::Holding> holdings;
  Controller* controller = nullptr;
  {
    std::lock_guard lock(mutex_);
    identity = identity_;
    membership = membership_;
    policy = policy_;
    holdings = holdings_;
    controller = controller_;
  }
  // This comes first, because even a rejected handshake can affect the node: see claims_us().
  Result<wire::Handshake> remote =
      authenticator_.authenticate(handshake, identity.name, membership);
  if (!remote) return remote.status();
  if (controller == nullptr && handshake.incoming != 0)
    return Status(Code::kBusy, "this node is starting");
  raft::NodeId dialed{handshake.dialed};
  Status status = check_admitted_name(membership, dialed, *remote);
  if (status.ok()) {
    status = validate_handshake(identity, membership, *remote,
                                is_provisional(dialed) ? raft::kNoNode : dialed, policy);
  }
  if (controller != nullptr && claims_us(identity, *remote)) {
    post([handshake_copy = *remote](Controller& to) { to.on_foreign_handshake(handshake_copy); });
  }
  if (controller != nullptr && remote->empty && membership.find_name(remote->name) != nullptr)
    post([handshake_copy = *remote](Controller& to) { to.on_empty_node(handshake_copy); });
  if (status.ok() && handshake.incoming != 0) status = check_probation(identity);
  if (status.ok()) status = check_outdated_copy(holdings, *remote);
  if (status.ok() && handshake.incoming != 0) status = check_duplicate_node(*remote);
  if (!status.ok()) return status;
  if (handshake.incoming == 0) sessions_.set_address(handshake.dialed, remote->raft_address);
  kvs_node_id peer = handshake.incoming != 0 ? kvs_node_id{remote->node} : handshake.dialed;
  post([handshake_copy = std::move(*remote), dialed](Controller& to) {
    to.node().on_handshake(handshake_copy, dialed);
  });
  return peer;
}

Result<std::unique_ptr<plugin::RxStream>> TransportHost::on_stream(const kvs_stream_info& info) {
  const Bytes header = plugin::to_bytes(info.header);
  if (wire::is_replica_frame(header)) return replicas_->on_stream(info);
  StreamFn accept;
  {
    std::lock_guard lock(mutex_);
    accept = on_stream_;
  }
  if (!accept) return Status(Code::kBusy, "this node is starting");
  return accept({info.from}, header);
}

}  // namespace kvstore::node::runtime
