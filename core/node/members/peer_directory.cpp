#include "node/members/peer_directory.hpp"

#include "base/log.hpp"

namespace kvstore::node {

void PeerDirectory::on_handshake(const wire::Handshake& handshake, raft::NodeId dialed,
                                 uint64_t now_ms) {
  peers_[{handshake.node}].handshake = handshake;
  if (!dialed) {
    for (auto& [id, contact] : contacts_)
      if (contact.handshake.node == handshake.node) contact.called_ms = now_ms;
  }
  const auto it = dialed_.find(dialed);
  if (it == dialed_.end()) return;
  it->second.found = {handshake.node};
  it->second.refused = Status();
  if (!is_provisional(dialed)) return;
  Contact& contact = contacts_[dialed];
  contact.handshake = handshake;
  contact.heard = ++answers_;
  contact.heard_ms = now_ms;
  contact.refusal.clear();
  contact.is_self = false;
}

void PeerDirectory::on_rejected(raft::NodeId dialed, const Status& why, bool by_peer) {
  const auto it = dialed_.find(dialed);
  if (it == dialed_.end()) return;
  it->second.found = raft::kNoNode;
  it->second.refused = why;
  it->second.by_peer = by_peer;
  if (!is_provisional(dialed)) return;
  contacts_[dialed].refusal = why.message();
  contacts_[dialed].is_self = why.code() == Code::kEnd;  // see validate_handshake
}

const Dialed* PeerDirectory::dialed(raft::NodeId id) const {
  const auto it = dialed_.find(id);
  return it == dialed_.end() ? nullptr : &it->second;
}

void PeerDirectory::set_connected(raft::NodeId id, bool connected) {
  if (const auto it = dialed_.find(id); it != dialed_.end() && !connected)
    it->second.found = raft::kNoNode;
  if (is_provisional(id)) {
    if (connected) {
      contacts_[id].connected = true;
    } else {
      contacts_.erase(id);  // a different node may respond there next
    }
    return;
  }
  peers_[id].connected = connected;
  if (connected) refusal_ = standing_refusal();
}

std::string PeerDirectory::standing_refusal() const {
  for (const auto& [id, there] : dialed_) {
    if (!is_provisional(id) && there.by_peer && !there.refused.ok() &&
        there.refused.code() != Code::kNotFound)
      return there.refused.message();
  }
  return "";
}

std::string PeerDirectory::authentication_failure() const {
  for (const auto& [id, there] : dialed_) {
    if (there.refused.code() == Code::kUnauthenticated) return there.refused.message();
  }
  return "";
}

const std::string& PeerDirectory::address_of(const MemberInfo& member) const {
  const auto it = found_.find(member.id);
  const bool found = it != found_.end() && it->second.instead_of == member.address;
  return found ? it->second.address : member.address;
}

const PeerInfo* PeerDirectory::find(raft::NodeId id) const {
  auto it = peers_.find(id);
  return it == peers_.end() ? nullptr : &it->second;
}

bool PeerDirectory::forget(const std::string& name) {
  return std::erase_if(peers_, [&](const auto& p) { return p.second.handshake.name == name; }) != 0;
}

void PeerDirectory::hang_up(raft::NodeId id) {
  if (dialed_.erase(id) == 0) return;
  transport_->remove_peer(id);
  if (auto contact = contacts_.find(id); contact != contacts_.end())
    contact->second.connected = false;
}

bool PeerDirectory::dial(const std::map<raft::NodeId, std::string>& wanted) {
  for (auto it = dialed_.begin(); it != dialed_.end();) {
    if (wanted.count(it->first) != 0) {
      ++it;
      continue;
    }
    transport_->remove_peer(it->first);
    peers_.erase(it->first);
    contacts_.erase(it->first);
    found_.erase(it->first);
    it = dialed_.erase(it);
  }
  std::set<raft::NodeId> refused;
  for (const auto& [id, address] : wanted) {
    if (const auto it = dialed_.find(id); it != dialed_.end() && it->second.address == address)
      continue;
    const Status set = transport_->set_peer(id, address);
    if (set.ok()) {
      dialed_[id] = {address, raft::kNoNode, Status(), false};
      // The connection to an earlier address ends without an event.
      if (const auto peer = peers_.find(id); peer != peers_.end()) peer->second.connected = false;
      continue;
    }
    refused.insert(id);
    if (refused_.count(id) == 0)
      KVS_LOG(kError, "node", "cannot dial peer {:016x} at {} yet: {}", id.value, address,
              set.to_string());
  }
  refused_ = std::move(refused);
  // Bound the number of handshakes kept for unknown peers.
  for (auto it = peers_.begin(); peers_.size() > kPeersMax && it != peers_.end();) {
    it = dialed_.count(it->first) == 0 ? peers_.erase(it) : std::next(it);
  }
  return refused_.empty();
}

}  // namespace kvstore::node
