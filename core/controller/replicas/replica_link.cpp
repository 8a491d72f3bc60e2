#include "controller/replicas/replica_link.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "controller/replicas/replica_supervisor.hpp"

namespace kvstore::node {
namespace {

const Keyspace& listed_keyspace(const Catalog& catalog, raft::NodeId replica) {
  const Keyspace* keyspace = catalog.keyspace_of(replica);
  KVS_ASSERT(keyspace != nullptr);
  return *keyspace;
}

}  // namespace

ReplicaLink::ReplicaLink(raft::NodeId self, TopologyPtr topology, TransportPort* nodes,
                         Executor* executor)
    : self_(self),
      nodes_(nodes),
      executor_(executor),
      topology_(std::move(topology)),
      keyspace_(listed_keyspace(*topology_->catalog, self)),
      version_(topology_->catalog->version) {}

void ReplicaLink::prepare(Start* start) const {
  Options& options = start->options;
  options.raft.id = self_;
  options.quota_bytes = 0;                 // the catalog has its quota
  options.whole_log_bytes_max = 16 << 20;  // only a snapshot stops at the receiver's disk reserve
  options.hold_feature_level = false;
  options.message_bytes_max -= wire::kReplicaFrameHeadBytes;
  const Identity& process = topology_->self;
  start->identity = {keyspace_.cluster,     self_,          process.name, process.raft_address,
                     process.api_addresses, process.plugins};
}

void ReplicaLink::attach(Node* node) {
  node_ = node;
  supervisor_ = &node->supervise<ReplicaSupervisor>();
  supervisor_->follow(keyspace_, level(), topology_->rules);
  node_->parts().reserve.share_among(topology_->catalog->most_replicas_on_a_node());
  report_later();
}

// After a restart, `default` may not have applied the raise again yet.
uint32_t ReplicaLink::level() const {
  return std::max(topology_->self.version_min, kv::kFeatureLevelFloor);
}

void ReplicaLink::on_topology(TopologyPtr topology) {
  topology_ = std::move(topology);
  const Keyspace* newer = topology_->catalog->keyspace_of(self_);
  if (newer != nullptr && topology_->catalog->version > version_) {
    keyspace_ = *newer;
    version_ = topology_->catalog->version;
    node_->parts().reserve.share_among(topology_->catalog->most_replicas_on_a_node());
  }
  supervisor_->follow(keyspace_, level(), topology_->rules);
  if (node_->identity().api_addresses != topology_->self.api_addresses)
    node_->set_api_addresses(topology_->self.api_addresses);
  report();
}

void ReplicaLink::on_frame(raft::NodeId from_node, const wire::ReplicaFrame& frame) {
  // A deletion relies on this node as soon as it knows, but the replica may be stopped much later.
  if (topology_->catalog->has_dropped(self_)) return;
  if (frame.to == self_ && keyspace_.node_of(frame.from) == from_node)
    node_->on_message(frame.from, frame.message);
}

Status ReplicaLink::send(raft::NodeId to, Lane lane, std::vector<wire::EncodedMessage> messages) {
  const raft::NodeId host = keyspace_.node_of(to);
  if (!topology_->peers.contains(host)) return {Code::kUnreachable, "its node is not known"};
  for (wire::EncodedMessage& message : messages) wire::wrap_replica_frame(self_, to, &message);
  return nodes_->send(host, lane, std::move(messages));
}

Status ReplicaLink::set_peer(raft::NodeId id, const std::string& /*address*/) {
  peers_[id].dialed = true;
  peers_[id].session = 0;
  report_later();
  return Status();
}

void ReplicaLink::report_later() {
  if (std::exchange(is_report_posted_, true)) return;
  executor_->post([this] {
    is_report_posted_ = false;
    report();
  });
}

// The Node may dial and hang up while it is told, so this iterates over a copy.
void ReplicaLink::report() {
  std::set<raft::NodeId> ids;
  for (const auto& [id, peer] : peers_) ids.insert(id);
  for (const ReplicaInfo& replica : keyspace_.replicas) ids.insert(replica.id);
  ids.erase(self_);
  for (const raft::NodeId id : ids) report_peer(id);
}

void ReplicaLink::report_peer(raft::NodeId id) {
  const ReplicaInfo* replica = keyspace_.find(id);
  const auto found = topology_->peers.find(keyspace_.node_of(id));
  const Topology::Peer host = found != topology_->peers.end() ? found->second : Topology::Peer();
  if (replica != nullptr && host.handshake.node != 0) {
    wire::Handshake handshake =
        make_handshake({keyspace_.cluster, id, replica->node_name, host.handshake.raft_address,
                        host.handshake.api_addresses, host.handshake.plugins, level(), level()},
                       {});
    handshake.zone = host.handshake.zone;
    handshake.keeps_history = host.handshake.keeps_history;
    if (std::exchange(peers_[id].handshake, handshake) != handshake) node_->on_handshake(handshake);
  }
  const auto told = peers_.find(id);
  if (told == peers_.end() || !told->second.dialed) return;
  const uint64_t session = std::exchange(told->second.session, host.session);
  const uint64_t unblocked = std::exchange(told->second.unblocked, host.unblocked);
  if (session != host.session) {
    if (session != 0) node_->on_disconnected(id);
    if (host.session != 0) node_->on_connected(id);
  } else if (unblocked != host.unblocked) {
    node_->on_peer_writable(id, Lane::kLog);
  }
}

std::optional<raft::Entry> first_entry(const Keyspace& keyspace, raft::NodeId replica) {
  if (keyspace.founders.find(replica) == nullptr) return std::nullopt;
  raft::Entry entry;
  entry.id = {{1}, {1}};
  entry.kind = raft::EntryKind::kConfiguration;
  entry.data = SharedBytes(keyspace.founders.encode());
  entry.crc = raft::entry_crc(entry.id, entry.kind, entry.data.view());
  return entry;
}

}  // namespace kvstore::node
