#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "base/log.hpp"
#include "node/json_bytes.hpp"
#include "node/node.hpp"

namespace kvstore::node {
namespace {

constexpr uint64_t kGreetingIntervalMs = 1'000;
constexpr uint64_t kSearchIntervalMs = 1'000;

}  // namespace

// Returns whether messages from this peer are accepted. A node without a cluster joins the first
// cluster that sends it a message.
bool Node::accept_cluster_of(raft::NodeId from) {
  const PeerInfo* peer = peers_.find(from);
  if (peer == nullptr || peer->hello.node != from.value) return false;
  if (!identity_.joined()) {
    return peer->hello.cluster != wire::ClusterId{} && adopt(peer->hello.cluster);
  }
  // A peer that had no cluster at the time of its handshake can only have joined ours.
  return peer->hello.cluster == identity_.cluster || peer->hello.cluster == wire::ClusterId{};
}

bool Node::adopt(const wire::ClusterId& cluster) {
  Identity joined = identity_;
  joined.cluster = cluster;
  if (Status saved = ports_.observer->save_identity(joined); !saved) {
    stop_for(saved);
    return false;
  }
  identity_ = std::move(joined);
  KVS_LOG(kInfo, "node", "joined cluster={}", cluster_id_text(cluster));
  cluster_heard_ms_ = ports_.clock->now_ms();
  publish_view();  // before dialling, so that handshakes carry the cluster id
  refresh_dialing();
  return true;
}

void Node::set_api_addresses(std::vector<std::pair<std::string, std::string>> addresses) {
  identity_.api_addresses = std::move(addresses);
  publish_view();
}

void Node::on_connected(raft::NodeId peer) {
  peers_.set_connected(peer, true);
  if (is_provisional(peer)) return;
  peers_.on_heard(peer, ports_.clock->now_ms());
  step(raft::PeerConnected{peer});
  // The voters of a new cluster elect their first leader without waiting for a timeout.
  if (raft_->log().last().index.value == 1 && !raft_->leader()) step(raft::Campaign{});
  if (peer == raft_->leader()) publish_view();
}

void Node::on_disconnected(raft::NodeId peer) {
  peers_.set_connected(peer, false);
  if (is_provisional(peer)) return;
  settle_removals();
  forwards_.on_disconnected(peer);
  step(raft::PeerUnreachable{peer});
}

void Node::on_peer_writable(raft::NodeId peer, Lane lane) {
  if (lane == Lane::kLog) step(raft::PeerConnected{peer});
}

void Node::on_rejected(const Status& why, raft::NodeId dialed, bool by_peer) {
  if (why.code() == Code::kBusy) return;  // the peer is starting; the next attempt will succeed
  peers_.on_rejected(dialed, why, by_peer);
  // A member that looks for the others may find another cluster.
  if (!by_peer || (is_provisional(dialed) && membership_.find(identity_.id) != nullptr)) return;
  // NOT_FOUND comes from a lagging peer that does not know this node yet. Other rejections are
  // permanent and reported only once, possibly while this node still follows the leader that
  // removed it.
  if (raft_->leader() && why.code() == Code::kNotFound) return;
  if (!raft_->leader() && peers_.refusal() != why.message()) {
    KVS_LOG(kWarn, "node", "a peer rejected this node: {}", why.message());
  }
  peers_.set_refusal(why.message());
}

void Node::on_hello(const wire::Hello& hello, raft::NodeId dialed) {
  peers_.on_hello(hello, dialed, ports_.clock->now_ms());
  bind_joining_node(hello);
  if (membership_.find({hello.node}) == nullptr) refresh_dialing();
  if (raft::NodeId{hello.node} == raft_->leader()) publish_view();
}

// Returns true if members of this cluster hold more than half of the other cluster's addresses.
bool Node::has_replaced(const wire::Hello& hello) const {
  std::set<uint64_t> theirs(hello.member_hashes.begin(), hello.member_hashes.end());
  for (const wire::HelloMember& m : hello.members) theirs.insert(provisional_id(m.address).value);
  const auto& ours = membership_.members();
  const auto taken = std::count_if(ours.begin(), ours.end(), [&](const MemberInfo& m) {
    return theirs.count(provisional_id(m.address).value) != 0;
  });
  return 2 * static_cast<size_t>(taken) > theirs.size();
}

void Node::on_foreign_hello(const wire::Hello& hello) {
  if (is_empty() || has_replaced(hello)) return;  // an empty node may join that cluster
  if (foreign_.empty()) {
    KVS_LOG(kError, "node",
            "cluster {} lists this node's address {} as one of its members: rejecting requests",
            cluster_id_text(hello.cluster), identity_.raft_address);
  }
  foreign_until_ms_ = ports_.clock->now_ms() + kForeignClaimMs;
  foreign_ = "foreign_cluster: node '" + hello.name + "' of cluster " +
             cluster_id_text(hello.cluster) +
             " lists this node as a member of that cluster: stop one of the two";
}

void Node::check_foreign_claim(uint64_t now_ms) {
  if (foreign_.empty()) return;
  if (now_ms < foreign_until_ms_) {
    // Repeat on every tick: a transfer may fail, and this node may be elected again.
    start_leadership_transfer();
    return;
  }
  KVS_LOG(kInfo, "node", "no other cluster has claimed this node for {} s: serving again",
          kForeignClaimMs / 1000);
  foreign_.clear();
}

// Repeats the handshake with admitted nodes. The first one may have arrived before this node became
// leader, or the binding may have been lost to a leader change or a full queue.
void Node::redial_admitted(uint64_t now_ms) {
  if (!leads() || now_ms - last_greeting_ms_ < kGreetingIntervalMs) return;
  last_greeting_ms_ = now_ms;
  for (const Admission& admission : membership_.admissions()) {
    if (!peers_.forget(admission.name)) continue;
    peers_.hang_up(provisional_id(admission.address));
    dialing_stale_ = true;
  }
}

// Adds the addresses to probe for a cluster to join, or for members that have moved.
void Node::dial_listed(std::map<raft::NodeId, std::string>* wanted) const {
  const bool member = membership_.find(identity_.id) != nullptr;
  if (member && !searching_) return;
  std::set<std::string> addresses(options_.peers.begin(), options_.peers.end());
  for (const ListedNode& node : options_.initial_members) {
    if (node.name != identity_.name) addresses.insert(node.address);
  }
  peers_.each([&](const wire::Hello& hello) {
    if (member && membership_.find({hello.node}) != nullptr) addresses.insert(hello.raft_address);
    // The leader may not be listed, but the listed nodes know it.
    if (identity_.joined() || hello.cluster == wire::ClusterId{}) return;
    for (const wire::HelloMember& m : hello.members) addresses.insert(m.address);
  });
  addresses.erase(identity_.raft_address);
  for (const MemberInfo& m : membership_.members()) {
    if (peers_.is_connected(m.id)) addresses.erase(peers_.address_of(m));
  }
  for (const std::string& address : addresses) (*wanted)[provisional_id(address)] = address;
}

void Node::refresh_dialing() {
  std::map<raft::NodeId, std::string> wanted;
  // An old configuration may list another member at this node's current address.
  auto want = [&](const MemberInfo& m) {
    const std::string& address = peers_.address_of(m);
    if (m.id != identity_.id && address != identity_.raft_address) wanted.emplace(m.id, address);
  };
  for (const MemberInfo& m : membership_.members()) want(m);
  // Keep dialling a member until its removal is committed, so that it can learn of the removal.
  if (raft_->configuration_change_pending()) {
    if (auto before = Membership::decode(raft_->configuration_at(raft_->applied_index()))) {
      for (const MemberInfo& m : before->members()) want(m);
    }
  }
  if (leads()) {
    for (const Admission& a : membership_.admissions()) {
      wanted[provisional_id(a.address)] = a.address;
    }
    for (const AddCall& move : moves_) {
      wanted[provisional_id(move.admission.address)] = move.admission.address;
    }
  }
  dial_listed(&wanted);
  // Respond to any node of our cluster, even if our configuration does not list it yet. A joining
  // node knows no members until it receives its first entries.
  peers_.each([&](const wire::Hello& hello) {
    raft::NodeId id{hello.node};
    bool ours = identity_.joined() && hello.cluster == identity_.cluster;
    if (ours && membership_.find(id) == nullptr && !membership_.is_removed(id)) {
      wanted.emplace(id, hello.raft_address);
    }
  });
  const bool dialed = peers_.dial(wanted);
  dialing_stale_ = !dialed || raft_->configuration_change_pending();
}

// Searches every known address for unreachable members. If all members have moved, the
// configuration cannot provide their addresses: updating it would need a majority first.
void Node::search_members(uint64_t now_ms) {
  // Runs on each tick, because a configuration change invalidates earlier results.
  for (const auto& [id, contact] : peers_.contacts()) {
    const MemberInfo* member = membership_.find({contact.hello.node});
    if (!searching_ || !contact.connected || member == nullptr) continue;
    const std::string at = peers_.dialed_address(id);
    if (at.empty() || peers_.is_connected(member->id) || at == peers_.address_of(*member)) continue;
    KVS_LOG(kInfo, "node", "member {} was found at {} instead of {}", member->name, at,
            member->address);
    peers_.found_at(*member, at);
    dialing_stale_ = true;
  }
  if (now_ms - last_search_ms_ < kSearchIntervalMs) return;
  last_search_ms_ = now_ms;
  const auto& members = membership_.members();
  const bool missing = membership_.find(identity_.id) != nullptr &&
                       std::any_of(members.begin(), members.end(), [&](const MemberInfo& m) {
                         return m.id != identity_.id && !peers_.is_connected(m.id);
                       });
  const bool was_missing = std::exchange(member_missing_, missing);
  if (missing || searching_) dialing_stale_ = true;
  searching_ = missing && was_missing;
  correct_addresses();
}

// Records the advertised addresses of moved members in the configuration. If the leader has moved,
// the nodes that found it report its address. The address at which a member was found is not
// recorded: it may work only from this node, and other nodes would change it again.
void Node::correct_addresses() {
  for (const MemberInfo& m : membership_.members()) {
    if (!peers_.was_found_elsewhere(m) || !peers_.is_connected(m.id)) continue;
    const std::string& announced = peers_.find(m.id)->hello.raft_address;
    if (announced == m.address || (!leads() && m.id != raft_->leader())) continue;
    auto report = std::make_unique<Control>();
    report->verb = "cluster.moved";
    report->json = text_of(nlohmann::json{{"node_id", m.name}, {"address", announced}});
    report->deadline_ms = ports_.clock->now_ms() + kSearchIntervalMs;
    report->done = Completion<ControlOutcome>([](ControlOutcome&&) {});
    control(std::move(report));
  }
}

}  // namespace kvstore::node
