#include "controller/members/formation.hpp"

#include <utility>

#include <kvstore/sdk/text/host_port.hpp>

#include <fmt/format.h>

#include "base/log.hpp"
#include "controller/members/handshake_check.hpp"

namespace kvstore::node {
namespace {

// An empty node forgets its cluster after this time without a leader.
constexpr uint64_t kForgetClusterMs = 5'000;

// Members dial one that is down at least every 200 ms.  Across a network, each attempt may take
// another second.
uint64_t listen_for_members_ms(const std::string& own_address) {
  const auto address = sdk::parse_host_port(own_address);
  return address && address->is_loopback() ? 600 : 1'800;
}

}  // namespace

Formation::Formation(Context& ctx, const ClusterOptions& options, const PeerDirectory& peers,
                     Dialer& dialer, ViewPublisher& view, const wire::ClusterId& new_cluster,
                     std::function<void(const Status&)> on_fatal)
    : ctx_(ctx),
      options_(options),
      peers_(peers),
      dialer_(dialer),
      view_(view),
      new_cluster_(new_cluster),
      on_fatal_(std::move(on_fatal)),
      bootstrap_(ctx.identity().name, options.bootstrap, options.initial_members, options.peers,
                 options.restore_cluster != nullptr, options.cluster_token) {
  ctx_.mutable_identity().initial_members = bootstrap_.list_hash();
  ctx_.mutable_identity().backup = options_.backup;
  ctx_.mutable_identity().former_id = options_.former_id;
}

void Formation::tick(uint64_t now_ms) {
  if (restores_) return;
  no_cluster_.clear();
  if (!ctx_.is_empty() || ctx_.raft().leader()) {
    cluster_heard_ms_ = now_ms;
    return;
  }
  // The node voted or began to join, then lost contact. It keeps its id and its vote.
  if (ctx_.identity().joined()) {
    if (now_ms - cluster_heard_ms_ < kForgetClusterMs) return;
    KVS_LOG(kInfo, "node",
            "leaving cluster={}: it does not respond, and this node has no data from it",
            cluster_id_text(ctx_.identity().cluster));
    ctx_.mutable_identity().cluster = {};
    view_.publish();
  }
  Bootstrap::Decision decision = bootstrap_.decide(ctx_.identity(), peers_.contacts(), now_ms);
  for (raft::NodeId contact : decision.ask_again) dialer_.redial(contact);
  if (decision.voters.size() == 1) no_cluster_ = why_not_alone(now_ms);
  if (!no_cluster_.empty()) return;
  if (!decision.voters.empty()) {
    return options_.restore_cluster ? restore_cluster(decision.voters)
                                    : create_cluster(decision.voters);
  }
  no_cluster_ = options_.former_id ? options_.repair_problem : std::move(decision.waiting);
  if (!no_cluster_.empty()) return;
  no_cluster_ = "this node does not belong to a cluster";
  if (!peers_.refusal().empty()) {
    no_cluster_ += "; a peer reports: " + peers_.refusal();
  } else if (!options_.initial_members.empty()) {
    no_cluster_ += fmt::format(
        ", and its name '{0}' is not in its initial_members: correct the name or the list, or add "
        "it with 'kvstore-client member add {0} {1}' on a member",
        ctx_.identity().name, ctx_.identity().raft_address);
  } else {
    no_cluster_ +=
        fmt::format(": add it with 'kvstore-client member add {} {}' on a member{}",
                    ctx_.identity().name, ctx_.identity().raft_address,
                    // With peers, a cluster probably exists, and a second one must not replace it.
                    options_.peers.empty()
                        ? ", or start it with --bootstrap to create one"
                        : ". If the cluster has lost its quorum, follow docs/operate/recovery.md");
  }
  std::vector<std::string> silent;
  for (const std::string& address : options_.peers) {
    if (!peers_.contacts().contains(provisional_id(address))) silent.push_back(address);
  }
  if (!silent.empty()) no_cluster_ += fmt::format("; no response from {}", fmt::join(silent, ", "));
}

// A node that founded a cluster alone and has lost its disk knows none of the later members.  Only
// their calls tell it from a new node.  It remembers a call, because the callers may stop.
std::string Formation::why_not_alone(uint64_t now_ms) {
  std::string why;
  peers_.each([&](const wire::Handshake& caller) {
    if (caller.cluster == wire::ClusterId{} || caller.empty) return;
    why = fmt::format(
        "this node creates no cluster, because '{}' of cluster {} expects a member at its address: "
        "if it has lost its disk, run 'kvstore-client member rebuild {}' on a member. To replace "
        "that cluster, stop its nodes and restart this one",
        caller.name, cluster_id_text(caller.cluster), ctx_.identity().name);
  });
  if (!listening_since_ms_) listening_since_ms_ = now_ms;
  if (!why.empty() ||
      now_ms - *listening_since_ms_ >= listen_for_members_ms(ctx_.identity().raft_address))
    return why;
  return "listening for the members of an existing cluster before creating one";
}

// The first log entry is the configuration. It is delivered as if it came from the leader of an
// earlier term, so that Raft needs no separate bootstrap path.
void Formation::create_cluster(const std::vector<MemberInfo>& voters) {
  // A crash between saving the cluster id and the entry leaves an empty node, which starts over.
  if (!adopt(new_cluster_)) return;
  raft::Entry entry;
  entry.id = {ctx_.raft().term() + 1, {1}};
  entry.kind = raft::EntryKind::kConfiguration;
  entry.data = SharedBytes(Membership::bootstrap(voters).encode());
  entry.crc = raft::entry_crc(entry.id, entry.kind, entry.data.view());
  raft::Message first;
  first.type = raft::MessageType::kAppend;
  first.from = provisional_id(ctx_.identity().raft_address);
  first.to = ctx_.identity().id;
  first.term = entry.id.term;
  first.entries.push_back(std::move(entry));
  ctx_.step(raft::MessageReceived{std::move(first)});
  ctx_.step(raft::Campaign{});
  std::string names;
  for (const MemberInfo& m : voters) names += (names.empty() ? "" : ", ") + m.name;
  KVS_LOG(kInfo, "node", "created cluster={} with voters {}",
          cluster_id_text(ctx_.identity().cluster), names);
}

void Formation::restore_cluster(const std::vector<MemberInfo>& voters) {
  restores_ = true;
  no_cluster_ = "creating the cluster from a backup";
  KVS_LOG(kInfo, "node", "all initial members are empty: {}", no_cluster_);
  const Status requested = options_.restore_cluster(Membership::bootstrap(voters));
  if (!requested.ok()) on_fatal_(requested);
}

bool Formation::join(const wire::ClusterId& cluster) {
  return cluster != wire::ClusterId{} && !restores_ && !ctx_.identity().joined() && adopt(cluster);
}

// An id shows only the last recovery, but the handshakes list the earlier ones.
Status Formation::check_is_own_cluster(const wire::ClusterId& cluster) const {
  const wire::ClusterId& own = options_.former_cluster;
  bool is_own = own == wire::ClusterId{} || cluster == own || is_recovered_from(cluster, own);
  peers_.each([&](const wire::Handshake& peer) {
    is_own = is_own || (peer.cluster == cluster && is_recovered_from(peer.recoveries, own));
  });
  if (is_own) return Status();
  return invalid(
      fmt::format("this node waits for its repair by cluster {}, but cluster {} has "
                  "added it: to join that one, salvage any keyspace that only this node has, and "
                  "start with an empty data directory",
                  cluster_id_text(own), cluster_id_text(cluster)));
}

bool Formation::adopt(const wire::ClusterId& cluster) {
  Identity joined = ctx_.identity();
  joined.cluster = cluster;
  Status saved = check_is_own_cluster(cluster);
  if (saved.ok()) saved = ctx_.ports().observer->save_identity(joined);
  if (!saved.ok()) {
    on_fatal_(saved);
    return false;
  }
  ctx_.mutable_identity() = std::move(joined);
  KVS_LOG(kInfo, "node", "joined cluster={}", cluster_id_text(cluster));
  cluster_heard_ms_ = ctx_.now_ms();
  view_.publish();  // before dialling, so that handshakes carry the cluster id
  dialer_.refresh();
  return true;
}

}  // namespace kvstore::node
