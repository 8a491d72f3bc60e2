#include "runtime/keyspaces/replica_registry.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include <fmt/format.h>

#include "base/log.hpp"
#include "plugin/slice.hpp"
#include "runtime/clock.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kCatalogAgeMsMax = 3'000;  // a host-only node is polled every second

// Keeps the replica alive while the transport has its stream.
class ReplicaStream final : public plugin::RxStream {
 public:
  ReplicaStream(ReplicaRegistry::ReplicaPtr owner, std::unique_ptr<plugin::RxStream> stream,
                std::function<Status()> may_write)
      : owner_(std::move(owner)), stream_(std::move(stream)), may_write_(std::move(may_write)) {}
  Status write(Bytes chunk) override {
    if (Status s = may_write_(); !s.ok()) return s;
    return stream_->write(chunk);
  }
  Status finish() override { return stream_->finish(); }
  void abort(Code why) override { stream_->abort(why); }

 private:
  const ReplicaRegistry::ReplicaPtr owner_;
  const std::unique_ptr<plugin::RxStream> stream_;
  const std::function<Status()> may_write_;
};

Status not_hosted(const Keyspace& keyspace, const std::string& self, const NodeView* view) {
  std::vector<std::string> others;
  for (const ReplicaInfo& replica : keyspace.replicas) {
    if (replica.node_name != self &&
        (view == nullptr || !view->membership.is_removed(replica.node)))
      others.push_back(replica.node_name);
  }
  const bool is_listed = keyspace.staying_on(self) != nullptr;
  return {
      Code::kUnreachable,
      fmt::format("this node {} the keyspace '{}': {}{}",
                  is_listed ? "has no working replica of" : "does not host", keyspace.name,
                  others.empty() ? "try again" : fmt::format("use {}", fmt::join(others, ", ")),
                  is_listed || others.empty() ? ", or see 'kvstore-client cluster-status'" : "")};
}

}  // namespace

// ---- Starting and stopping

ReplicaRegistry::ReplicaRegistry(const ProcessOptions& options, Services* services,
                                 Replica* default_replica, TransportPort* peers)
    : options_(options),
      services_(services),
      default_(default_replica),
      loop_("kvs-replicas", options.replica.tick_ms),
      sender_(&loop_, peers),
      history_(options.replica.node.history) {}

void ReplicaRegistry::open(raft::NodeId node, CatalogPtr saved, std::function<void()> on_catalog) {
  const std::lock_guard lock(mutex_);
  node_ = node;
  catalog_ = std::move(saved);
  on_catalog_ = std::move(on_catalog);
}

void ReplicaRegistry::check_catalog(const std::function<bool()>& is_pointless) {
  if (!has_replicas_) return;
  std::unique_lock lock(mutex_);
  const auto on_groups = [this, known_end = catalog_->next_group](std::set<uint64_t> groups) {
    const std::lock_guard held(mutex_);
    checked_groups_end_ = std::max(known_end, *groups.rbegin());
    live_groups_ = std::move(groups);
  };
  lock.unlock();
  const auto is_over = [&] {
    const std::lock_guard held(mutex_);
    return !live_groups_.empty() || is_pointless();
  };
  default_->post(
      [home = default_, on_groups](Node&) { home->controller().check_catalog(on_groups); });
  // This node may have been the leader, so allow for an election.
  const uint64_t election_ms = options_.replica.node.raft.election_ticks * options_.replica.tick_ms;
  wait_until(kCatalogAgeMsMax + 3 * election_ms, is_over);
  if (!is_over())
    KVS_LOG(kWarn, "keyspace", "'default' does not respond: using the saved list of keyspaces");
}

void ReplicaRegistry::close() {
  loop_.stop();
  std::map<raft::NodeId, ReplicaPtr> stopped;  // released after the lock
  const std::lock_guard lock(mutex_);
  stopped.swap(running_);
  received_.clear();
}

// ---- For ReplicaHost

CatalogPtr ReplicaRegistry::catalog() const {
  const std::lock_guard lock(mutex_);
  return catalog_;
}

void ReplicaRegistry::set_self(const Identity& self) {
  const std::lock_guard lock(mutex_);
  if (topology_ == nullptr) topology_ = std::make_shared<Topology>(Topology{catalog_, self, {}});
}

TopologyPtr ReplicaRegistry::topology() const {
  const std::lock_guard lock(mutex_);
  return topology_;
}

void ReplicaRegistry::add(ReplicaPtr replica) {
  has_replicas_ = true;
  const std::lock_guard lock(mutex_);
  replica->on_topology(topology_);
  replica->replica().post([history = history_](Node& node) { node.set_history_limits(history); });
  const raft::NodeId id = replica->id();
  running_.emplace(id, std::move(replica));
}

ReplicaRegistry::ReplicaPtr ReplicaRegistry::remove(raft::NodeId id) {
  const std::lock_guard lock(mutex_);
  ReplicaPtr replica = find(id);
  running_.erase(id);
  return replica;
}

bool ReplicaRegistry::serves(const Keyspace& keyspace) const {
  const std::lock_guard lock(mutex_);
  return find_serving(keyspace) != nullptr;
}

// ---- Lookups

ReplicaRegistry::ReplicaPtr ReplicaRegistry::find(raft::NodeId replica) const {
  const auto found = running_.find(replica);
  return found == running_.end() ? nullptr : found->second;
}

ReplicaRegistry::ReplicaPtr ReplicaRegistry::find_serving(const Keyspace& keyspace) const {
  if (keyspace.group < checked_groups_end_ && !live_groups_.contains(keyspace.group))
    return nullptr;
  for (const ReplicaInfo& listed : keyspace.replicas) {
    ReplicaPtr replica = listed.node == node_ ? find(listed.id) : nullptr;
    if (replica != nullptr && replica->serves()) return replica;
  }
  return nullptr;
}

// NOT_FOUND is final to clients, so only a node that hears of new keyspaces may say so.
Status ReplicaRegistry::not_in_catalog(Bytes name) const {
  const Status missing = keyspace_not_found(name);
  const uint64_t heartbeat_ms =
      options_.replica.node.raft.heartbeat_ticks * options_.replica.tick_ms;
  if (default_->engine()->gate().is_fresh(std::max(kCatalogAgeMsMax, 4 * heartbeat_ms)))
    return missing;
  return {
      Code::kUnreachable,
      missing.message() + " as far as this node knows, but it is not up to date with 'default'"};
}

Result<ReplicaRegistry::ReplicaPtr> ReplicaRegistry::serving(Bytes name, uint64_t group) const {
  std::lock_guard lock(mutex_);
  const Keyspace* keyspace = catalog_->find(name);
  if (keyspace == nullptr) return not_in_catalog(name);
  if (group != 0 && group != keyspace->group) {
    return Status(Code::kNotFound, fmt::format("the keyspace '{}' was deleted meanwhile", name),
                  Reason::kKeyspaceNotFound);
  }
  if (ReplicaPtr replica = find_serving(*keyspace)) return replica;
  return not_hosted(*keyspace, options_.name, default_->engine()->view().get());
}

uint64_t ReplicaRegistry::group_of(Bytes name) const {
  std::lock_guard lock(mutex_);
  const Keyspace* keyspace = catalog_->find(name);
  return keyspace != nullptr ? keyspace->group : 0;
}

Result<ReplicaRegistry::Location> ReplicaRegistry::locate(Bytes name, const NodeView& home) const {
  std::lock_guard lock(mutex_);
  Location found{0, home.cluster, !home.membership.is_host_only(home.id)};
  const auto add_host = [&](raft::NodeId node, const std::string& node_name) {
    if (node == node_ || home.membership.is_removed(node)) return;
    auto& addresses = found.hosts.emplace_back(node_name, 0).second;
    if (const auto peer = topology_->peers.find(node); peer != topology_->peers.end())
      addresses = peer->second.handshake.api_addresses;
  };
  if (name == kDefaultKeyspace) {
    for (const MemberInfo& member : home.membership.members()) {
      if (!member.host_only) add_host(member.id, member.name);
    }
    return found;
  }
  const Keyspace* keyspace = catalog_->find(name);
  if (keyspace == nullptr) return not_in_catalog(name);
  found = {keyspace->group, keyspace->cluster, find_serving(*keyspace) != nullptr};
  for (const ReplicaInfo& replica : keyspace->replicas) add_host(replica.node, replica.node_name);
  return found;
}

std::vector<ReplicaRegistry::ReplicaPtr> ReplicaRegistry::running() const {
  std::vector<ReplicaPtr> all;
  std::lock_guard lock(mutex_);
  for (const auto& [id, replica] : running_) all.push_back(replica);
  return all;
}

void ReplicaRegistry::end_calls() const {
  if (!has_replicas_.load()) return;
  std::lock_guard lock(mutex_);
  for (const auto& [id, replica] : running_) replica->replica().raft_thread().end_calls();
}

// ---- Events

void ReplicaRegistry::on_topology(const TopologyPtr& topology) {
  services_->gate_resources.set_home(
      {topology->rules, cluster_id_text(topology->self.cluster), topology->self.version_min});
  std::lock_guard lock(mutex_);
  topology_ = topology;
  for (const auto& [id, replica] : running_) replica->on_topology(topology);
  if (topology->catalog->version <= catalog_->version) return;
  catalog_ = topology->catalog;
  on_catalog_();
}

void ReplicaRegistry::set_history(const HistoryLimits& history) {
  std::lock_guard lock(mutex_);
  history_ = history;
  for (const auto& [id, replica] : running_)
    replica->replica().post([history](Node& node) { node.set_history_limits(history); });
}

// Wakes the loop once for all of them, so that their responses leave together too.
void ReplicaRegistry::on_frames(std::span<const IncomingMessage> messages) {
  if (!has_replicas_.load()) return;
  std::map<raft::NodeId, HostedReplica::Frames> batches;
  for (const IncomingMessage& message : messages) {
    Result<wire::ReplicaFrame> frame = wire::decode_replica_frame(message.payload);
    if (frame) batches[frame->to].emplace_back(message.from, std::move(*frame));
  }
  std::lock_guard lock(mutex_);
  const bool is_posted = !received_.empty();
  for (auto& [id, batch] : batches) {
    // A message for a replica that does not run here yet, or any more, is lost like any other.
    if (running_.contains(id)) std::ranges::move(batch, std::back_inserter(received_[id]));
  }
  if (!is_posted && !received_.empty()) loop_.post([this] { deliver(); });
}

void ReplicaRegistry::report(std::function<void(LocalReplicas&)> change) {
  default_->post([home = default_, apply = std::move(change)](Node&) {
    apply(home->controller().local_replicas());
  });
}

void ReplicaRegistry::deliver() {
  std::vector<std::pair<ReplicaPtr, HostedReplica::Frames>> batches;
  {
    std::lock_guard lock(mutex_);
    for (auto& [id, frames] : std::exchange(received_, {})) {
      if (ReplicaPtr replica = find(id))
        batches.emplace_back(std::move(replica), std::move(frames));
    }
  }
  for (auto& [replica, frames] : batches) replica->on_frames(std::move(frames));
}

Result<std::unique_ptr<plugin::RxStream>> ReplicaRegistry::on_stream(const kvs_stream_info& info) {
  const Result<wire::ReplicaFrame> frame =
      wire::decode_replica_frame(SharedBytes(nullptr, plugin::to_bytes(info.header)));
  if (!frame) return frame.status();
  ReplicaPtr replica;
  {
    std::lock_guard lock(mutex_);
    const Keyspace* keyspace = catalog_->keyspace_of(frame->to);
    if (keyspace != nullptr && keyspace->node_of(frame->from).value == info.from)
      replica = find(frame->to);
  }
  if (replica == nullptr) return Status(Code::kBusy, "this node does not know the replicas yet");
  // A voter may use the reserve: its group needs it, and the snapshot replaces its old state.
  const bool joins = !replica->serves();
  const raft::NodeId id = frame->to;
  const std::string folder = replica->folder();
  if (Status s = joins ? services_->space.begin_snapshot(id, folder) : Status(); !s.ok()) return s;
  Result<std::unique_ptr<plugin::RxStream>> stream =
      replica->replica().accept_snapshot(frame->from, frame->message.view());
  if (!stream) return stream.status();
  if (!services_->space.lacks_space(id))
    report([id](LocalReplicas& to) { to.on_lacks_space(id, false); });
  const auto may_write = [this, id, joins, folder] {
    Status fits = joins ? services_->space.check_chunk(id, folder) : Status();
    if (!fits.ok()) report([id](LocalReplicas& to) { to.on_lacks_space(id, true); });
    return fits;
  };
  return std::unique_ptr<plugin::RxStream>(
      std::make_unique<ReplicaStream>(std::move(replica), std::move(*stream), may_write));
}

}  // namespace kvstore::node::runtime
