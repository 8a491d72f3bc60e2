// Connects the transport plugin to the Node: sends messages, validates handshakes, forwards events.
#pragma once

#include <functional>
#include <mutex>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "controller/controller.hpp"
#include "node/ports.hpp"
#include "plugin/transport.hpp"
#include "runtime/peers/peer_authenticator.hpp"
#include "runtime/peers/peer_metrics.hpp"
#include "runtime/peers/peer_sessions.hpp"
#include "runtime/raft_thread.hpp"

namespace kvstore::node::runtime {

// Receives what other nodes send to the replicas besides `default`: wire::ReplicaFrame.
class ReplicaEvents {
 public:
  virtual ~ReplicaEvents() = default;
  virtual void on_frames(std::span<const IncomingMessage> messages) = 0;
  virtual Result<std::unique_ptr<plugin::RxStream>> on_stream(const kvs_stream_info& info) = 0;
};

// Concurrency: TransportPort on the raft threads; events on the plugin's threads; the rest on any.
class TransportHost : public TransportPort, public plugin::TransportEvents {
 public:
  using StreamFn =
      std::function<Result<std::unique_ptr<plugin::RxStream>>(raft::NodeId from, Bytes header)>;

  // `policy` determines which non-members may connect.
  TransportHost(RaftThread* raft_thread, ReplicaEvents* replicas, PeerMetrics* metrics,
                MembershipPolicy policy, PeerAuthenticator authenticator)
      : authenticator_(authenticator),
        raft_thread_(raft_thread),
        replicas_(replicas),
        metrics_(metrics),
        policy_(std::move(policy)) {}

  void set_policy(const MembershipPolicy& policy);
  void set_holdings(const std::vector<raft::Holding>& holdings);
  // Sets this node's identity. Incoming connections are rejected with BUSY until open_for_peers().
  void set_identity(const Identity& identity, const Membership& membership);
  // Delivers events to `controller` and its Node on the raft thread, and incoming snapshots to
  // `on_stream`. This includes events queued since Node::supervise(), which already dials.
  // Call before the raft thread starts.
  void open_for_peers(Controller* controller, StreamFn on_stream);
  void attach(plugin::Transport* transport) { transport_ = transport; }

  // ---- TransportPort
  Status send(raft::NodeId to, Lane lane, std::vector<wire::EncodedMessage> messages) override;
  Status set_peer(raft::NodeId id, const std::string& address) override;
  void remove_peer(raft::NodeId id) override;

  // ---- TransportEvents
  void on_messages(std::span<plugin::RxMessage> messages) override;
  void process_messages(std::span<plugin::RxMessage> messages) override;
  void on_peer(const kvs_peer_event& event) override;
  Result<kvs_node_id> on_handshake(const kvs_handshake& handshake) override;
  Result<std::unique_ptr<plugin::RxStream>> on_stream(const kvs_stream_info& info) override;

 private:
  void enqueue(std::span<plugin::RxMessage> messages);
  Status check_duplicate_node(const wire::Handshake& remote) const;
  static Status check_admitted_name(const Membership& membership, raft::NodeId dialed,
                                    const wire::Handshake& remote);
  void post(std::function<void(Controller&)> event);

  const PeerAuthenticator authenticator_;
  RaftThread* raft_thread_;
  ReplicaEvents* replicas_;
  PeerMetrics* metrics_;
  plugin::Transport* transport_ = nullptr;

  mutable std::mutex mutex_;
  MembershipPolicy policy_;
  std::vector<raft::Holding> holdings_;
  Identity identity_;
  Membership membership_;
  Controller* controller_ = nullptr;
  StreamFn on_stream_;
  PeerSessions sessions_;
};

}  // namespace kvstore::node::runtime
