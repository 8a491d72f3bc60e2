#include <utility>

#include <fmt/format.h>

#include "base/log.hpp"
#include "node/node.hpp"

namespace kvstore::node {
namespace {

// An empty node forgets its cluster after this time without a leader.
constexpr uint64_t kForgetClusterMs = 5'000;

}  // namespace

// An empty node cannot have acknowledged anything, regardless of node.json.
bool Node::is_empty() const {
  return applied_.index.value == 0 && raft_->log().last().index.value == 0 && !install_decided_;
}

// Creates a cluster if this node is empty and allowed to. Otherwise records why it is waiting.
void Node::seek_cluster(uint64_t now_ms) {
  no_cluster_.clear();
  if (!is_empty() || raft_->leader()) {
    cluster_heard_ms_ = now_ms;
    return;
  }
  // The node voted or began to join, then lost contact. It keeps its id and its vote.
  if (identity_.joined()) {
    if (now_ms - cluster_heard_ms_ < kForgetClusterMs) return;
    KVS_LOG(kInfo, "node",
            "leaving cluster={}: it does not respond, and this node has no data from it",
            cluster_id_text(identity_.cluster));
    identity_.cluster = {};
    publish_view();
  }
  Bootstrap::Decision decision = bootstrap_.decide(identity_, peers_.contacts(), now_ms);
  for (raft::NodeId contact : decision.ask_again) {
    peers_.hang_up(contact);
    dialing_stale_ = true;
  }
  if (!decision.voters.empty()) return create_cluster(decision.voters);
  no_cluster_ = std::move(decision.waiting);
  if (!no_cluster_.empty()) return;
  no_cluster_ = "this node does not belong to a cluster";
  if (!peers_.refusal().empty()) {
    no_cluster_ += "; a peer reports: " + peers_.refusal();
  } else if (!options_.initial_members.empty()) {
    no_cluster_ += fmt::format(
        ", and its name '{0}' is not in its initial_members: correct the name or the list, or add "
        "it with 'kvstore-client member add {0} {1}' on a member",
        identity_.name, identity_.raft_address);
  } else {
    no_cluster_ += fmt::format(
        ": add it with 'kvstore-client member add {} {}' on a member, or start it with --bootstrap "
        "to create one",
        identity_.name, identity_.raft_address);
  }
  std::vector<std::string> silent;
  for (const std::string& address : options_.peers) {
    if (!peers_.contacts().contains(provisional_id(address))) silent.push_back(address);
  }
  if (!silent.empty()) no_cluster_ += fmt::format("; no response from {}", fmt::join(silent, ", "));
}

// The first log entry is the configuration. It is delivered as if it came from the leader of an
// earlier term, so that Raft needs no separate bootstrap path.
void Node::create_cluster(const std::vector<MemberInfo>& voters) {
  // A crash between saving the cluster id and the entry leaves an empty node, which starts over.
  if (!adopt(new_cluster_)) return;
  raft::Entry entry;
  entry.id = {raft_->term() + 1, {1}};
  entry.kind = raft::EntryKind::kConfiguration;
  entry.data = SharedBytes(Membership::bootstrap(voters).encode());
  entry.crc = raft::entry_crc(entry.id, entry.kind, entry.data.view());
  raft::Message first;
  first.type = raft::MessageType::kAppend;
  first.from = provisional_id(identity_.raft_address);
  first.to = identity_.id;
  first.term = entry.id.term;
  first.entries.push_back(std::move(entry));
  step(raft::MessageReceived{std::move(first)});
  step(raft::Campaign{});
  std::string names;
  for (const MemberInfo& m : voters) names += (names.empty() ? "" : ", ") + m.name;
  KVS_LOG(kInfo, "node", "created cluster={} with voters {}", cluster_id_text(identity_.cluster),
          names);
}

}  // namespace kvstore::node
