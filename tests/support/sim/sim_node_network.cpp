// The network ports of a simulated node.
#include <algorithm>
#include <utility>

#include "controller/members/handshake_check.hpp"
#include "node/outgoing_snapshot.hpp"
#include "support/sim/sim_node.hpp"
#include "wire/snapshot_stream.hpp"

namespace kvstore::sim {

// ---- transport

Status SimNode::send(raft::NodeId to, node::Lane lane, std::vector<wire::EncodedMessage> messages) {
  for (size_t i = 0; probe != nullptr && lane != node::Lane::kClient && i < messages.size(); ++i) {
    std::string bytes;
    for (const SharedBytes& part : messages[i].parts) bytes += part.view();
    Result<raft::Message> message = wire::decode_message(SharedBytes(std::move(bytes)));
    KVS_ASSERT(message.ok());
    probe->on_send(*this, *message);
  }
  if (link_ != nullptr) return link_->send(to, lane, std::move(messages));
  return network_->send(this, to, lane, std::move(messages));
}

Status SimNode::set_peer(raft::NodeId id, const std::string& address) {
  if (link_ != nullptr) return link_->set_peer(id, address);
  network_->dial(this, id, address);
  return Status();
}

void SimNode::remove_peer(raft::NodeId id) {
  if (link_ != nullptr) return link_->remove_peer(id);
  network_->hang_up(this, id);
  network_->throw_out(this, id);
}

wire::Handshake SimNode::handshake() const {
  return node::make_handshake(view_.identity, view_.membership);
}

Status SimNode::meet(const wire::Handshake& remote, raft::NodeId dialed) {
  Status validation = node::validate_handshake(
      view_.identity, view_.membership, remote,
      node::is_provisional(dialed) ? raft::kNoNode : dialed, config.cluster.membership);
  if (validation.ok() && !dialed) validation = node::check_probation(view_.identity);
  if (node::claims_us(view_.identity, remote)) {
    enter_later(0, [this, remote](node::Node&) { controller_->on_foreign_handshake(remote); });
  }
  if (remote.former_node != 0 && remote.empty)
    enter_later(0, [this, remote](node::Node&) { controller_->on_empty_node(remote); });
  if (validation.ok())
    enter_later(0, [remote, dialed](node::Node& n) { n.on_handshake(remote, dialed); });
  return validation;
}

void SimNode::on_message(raft::NodeId from, SharedBytes payload) {
  if (wire::is_replica_frame(payload.view())) {
    const wire::ReplicaFrame frame = wire::decode_replica_frame(payload).value();
    if (SimNode* to = guests->find(frame.to))
      to->enter_later(0, [=](node::Node&) { to->link_->on_frame(from, frame); });
    return;
  }
  enter_later(0,
              [from, payload = std::move(payload)](node::Node& n) { n.on_message(from, payload); });
}

void SimNode::on_connected(raft::NodeId peer) {
  enter_later(0, [peer](node::Node& n) { n.on_connected(peer); });
}

void SimNode::on_disconnected(raft::NodeId peer) {
  enter_later(0, [peer](node::Node& n) { n.on_disconnected(peer); });
}

void SimNode::on_writable(raft::NodeId peer, node::Lane lane) {
  enter_later(0, [peer, lane](node::Node& n) { n.on_peer_writable(peer, lane); });
}

void SimNode::on_rejected(const Status& why, raft::NodeId dialed, bool by_peer) {
  enter_later(0, [=, this](node::Node&) { controller_->on_rejected(why, dialed, by_peer); });
}

// ---- snapshots

void SimNode::send(raft::NodeId peer, raft::Term term) {
  later(world_->below(kMs), [this, peer, term] {
    Result<std::unique_ptr<kv::View>> view = store_->open_view();
    KVS_ASSERT(view.ok());
    Result<kv::AppliedMark> mark = (*view)->applied();
    Result<uint32_t> level = kv::read_feature_level(**view);
    KVS_ASSERT(mark.ok() && level.ok());
    Result<wire::SnapshotHeader> header = node::outgoing_header(*mark, *level, term, id_, cluster_);
    Result<std::vector<kv::ScanOptions>> ranges =
        header.status().ok() ? node::snapshot_ranges(*header, peer) : header.status();
    if (!ranges) {
      KVS_ASSERT(ranges.status().code() == (header ? Code::kClosed : Code::kNotLeader));
      return enter_later(0,
                         [peer](node::Node& n) { n.on_snapshot_sent(peer, Code::kNotLeader, {}); });
    }
    std::string bytes;
    const auto write = [&](Bytes chunk) {
      bytes += chunk;
      return Status();
    };
    Status written = wire::write_snapshot(**view, write, header->meta.configuration.encode(),
                                          std::move(*ranges));
    KVS_ASSERT(written.ok());
    std::string encoded = wire::encode_snapshot_header(*header);
    ++streams_;
    if (link_ != nullptr) encoded.insert(0, wire::replica_frame_head(id_, peer));
    network_->stream(host_, link_ != nullptr ? link_->keyspace().node_of(peer) : peer,
                     std::move(encoded), std::move(bytes),
                     [this, life = life_, peer, last = header->meta.last](Status status) {
                       if (life != life_) return;
                       --streams_;
                       enter_later(0, [peer, last, code = status.code()](node::Node& n) {
                         n.on_snapshot_sent(peer, code, last);
                       });
                     });
  });
}

void SimNode::on_stream(raft::NodeId from, const std::string& header_bytes,
                        const std::string& bytes, std::function<void(Status)> done) {
  if (wire::is_replica_frame(header_bytes)) {
    const wire::ReplicaFrame frame = wire::decode_replica_frame(SharedBytes(header_bytes)).value();
    SimNode* to = guests->find(frame.to);
    if (to == nullptr || to->link_->keyspace().node_of(frame.from) != from)
      return done(Status(Code::kBusy, "the replica is not known here"));
    return to->on_stream(frame.from, std::string(frame.message.view()), bytes, std::move(done));
  }
  Result<wire::SnapshotHeader> header = wire::decode_snapshot_header(header_bytes);
  KVS_ASSERT(header.ok() && header->from == from.value);
  if (receiving_) return done(Status(Code::kBusy, "another snapshot is being received"));
  test::MemoryData data;
  wire::SnapshotReader reader([&](std::span<const wire::SnapshotPair> pairs) {
    for (const wire::SnapshotPair& p : pairs) {
      data.tables[p.table].emplace(std::string(p.key), std::string(p.value));
    }
    return Status();
  });
  Status read = reader.feed(bytes);
  if (read.ok()) read = reader.finish();
  if (read.ok()) read = wire::take_configuration(reader, &*header);
  if (!read.ok()) return done(read);
  receiving_ = true;
  auto staged = std::make_shared<std::unique_ptr<node::StagedSnapshot>>(
      std::make_unique<Staged>(std::move(data)));
  enter_later(0, [this, life = life_, staged, done = std::move(done),
                  header = std::move(*header)](node::Node& n) {
    n.on_snapshot_staged({{header.from}, {header.term}, header.meta}, header.cluster,
                         std::move(*staged), [this, life, done](Status status) {
                           if (life == life_) receiving_ = false;
                           done(std::move(status));
                         });
  });
}

}  // namespace kvstore::sim
