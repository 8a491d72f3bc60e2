#include "runtime/keyspaces/replica_set.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include <fmt/format.h>

#include "base/log.hpp"
#include "plugin/slice.hpp"
#include "runtime/clock.hpp"
#include "data_dir/damage_mark.hpp"
#include "runtime/disk/holdings_file.hpp"
#include "runtime/stores/new_stores.hpp"
#include "runtime/keyspaces/survivor.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kCatalogAgeMsMax = 3'000;  // a host-only node is polled every second

// Keeps the replica alive while the transport has its stream.
class ReplicaStream final : public plugin::RxStream {
 public:
  ReplicaStream(ReplicaSet::ReplicaPtr owner, std::unique_ptr<plugin::RxStream> stream,
                std::function<Status()> may_write)
      : owner_(std::move(owner)), stream_(std::move(stream)), may_write_(std::move(may_write)) {}
  Status write(Bytes chunk) override {
    if (Status s = may_write_(); !s.ok()) return s;
    return stream_->write(chunk);
  }
  Status finish() override { return stream_->finish(); }
  void abort(Code why) override { stream_->abort(why); }

 private:
  const ReplicaSet::ReplicaPtr owner_;
  const std::unique_ptr<plugin::RxStream> stream_;
  const std::function<Status()> may_write_;
};

Status not_hosted(const Keyspace& keyspace, const std::string& self) {
  std::vector<std::string> others;
  for (const ReplicaInfo& replica : keyspace.replicas) {
    if (replica.node_name != self) others.push_back(replica.node_name);
  }
  const bool is_listed = keyspace.staying_on(self) != nullptr;
  return {Code::kUnreachable,
          fmt::format("this node {} the keyspace '{}': {}{}",
                      is_listed ? "has no working replica of" : "does not host", keyspace.name,
                      others.empty() ? "try again" : fmt::format("use {}", fmt::join(others, ", ")),
                      is_listed ? ", or see 'kvstore-client cluster-status'" : "")};
}

// Returns null if the replica's folder is only the remains of a deletion or a creation.
const Keyspace* recorded_keyspace(const HostingRecord& record, raft::NodeId replica) {
  return replica <= record.newest_created ? record.catalog->owner_of(replica) : nullptr;
}

}  // namespace

// ---- Starting and stopping

ReplicaSet::ReplicaSet(Replica* home, const KeyringFile* keys, NodeCalls node_calls)
    : home_(home),
      keys_(keys),
      node_calls_(std::move(node_calls)),
      loop_("kvs-replicas", home->process().options->tick_ms),
      sender_(&loop_, home->process().peers) {}

Status ReplicaSet::claim(const ProcessOptions& options, const IdentityFile& node, bool salvages) {
  salvages_ = salvages;
  options_ = options;
  options_.master_keys = {};
  options_.master_keys.restore_key = options.master_keys.restore_key;
  history_ = options_.node.history;
  space_.open(options_.data_dir, options_.node.disk_reserve_bytes);
  Result<ReplicaFiles> files =
      read_replica_files(options_.data_dir, node.id, keys_->keyring(), node.has_hosted);
  if (!files) return files.status();
  node_ = node.id;
  keeps_catalog_ = salvages && prefer_survivors(&*files);
  has_journal_ = files->has_journal;
  const Status journal = has_journal_ ? SharedLog::check(options_) : Status();
  lacks_journal_ = salvages && journal.code() == Code::kNotFound;
  if (!journal.ok() && !lacks_journal_) return journal;
  folders_ = std::move(files->folders);
  std::set<raft::NodeId> on_disk;
  for (const auto& [id, folder] : folders_) {
    on_disk.insert(id);
    const Keyspace* keyspace = recorded_keyspace(files->record, id);
    if (Status s = quarantine_.load(id, folder); !s.ok()) return s;
    if (keyspace == nullptr || is_damaged(id)) continue;
    Status status =
        salvages ? check_keyspace_not_damaged(options_.data_dir, keyspace->name) : Status();
    if (status.ok()) status = read_holdings(folder).status();
    if (status.ok()) status = StoreOpener().claim(options_for(*keyspace, id), false, false);
    if (Status s = omit_if_damaged(*keyspace, id, status); !s.ok()) return s;
  }
  std::lock_guard lock(mutex_);
  catalog_ = files->record.catalog;
  hosting_.emplace(node_, std::move(files->record), std::move(on_disk),
                   static_cast<HostingPort*>(this));
  return Status();
}

Status ReplicaSet::open() {
  if (lacks_journal_ && !folders_.empty())
    KVS_LOG(kWarn, "keyspace", "salvaging without a journal: keyspaces may lack their last writes");
  if (!has_journal_ || lacks_journal_) return Status();
  if (Status s = open_shared_log(); !s.ok()) return give_up_journal(s);
  // No replica may start before all are checked: it could lack writes, and make new ones.
  for (const auto& [id, folder] : folders_) {
    const Keyspace* keyspace = recorded_keyspace(hosting_->record(), id);
    if (keyspace == nullptr || omitted_.contains(id) || is_damaged(id)) continue;
    const auto omit = [&, replica = id](const Status& why) {
      return omit_if_damaged(*keyspace, replica, why);
    };
    if (Status s = shared_log_->check_replica(id, options_for(*keyspace, id), *keys_, omit);
        !s.ok())
      return s;
  }
  return Status();
}

Status ReplicaSet::omit_if_damaged(const Keyspace& keyspace, raft::NodeId replica,
                                   const Status& outcome) {
  if (!outcome.ok() && contain(replica, folders_.at(replica), outcome)) return Status();
  const Code code = outcome.code();
  const bool may_pass = code == Code::kNoSpace || code == Code::kNoMemory;
  if (!salvages_ || outcome.ok() || may_pass) return in_keyspace(keyspace.name, outcome);
  log_not_salvaged(keyspace.name, outcome);
  omitted_.insert(replica);
  return Status();
}

// The survivors of a recovery never run again, but a repeated recovery must compare their logs.
void ReplicaSet::report_survivors() {
  const HostingRecord& record = hosting_->record();
  for (const auto& [id, folder] : folders_) {
    const Keyspace* old = recorded_keyspace(record, id);
    if (old == nullptr || record.catalog->keyspace_of(id) != nullptr || is_damaged(id)) continue;
    const Result<raft::LogId> end = read_log_end(options_for(*old, id), *keys_);
    if (!end) {
      KVS_LOG(kWarn, "keyspace", "keyspace={} cannot read the log of its survivor: {}", old->name,
              end.status().message());
      continue;
    }
    ReplicaProgress progress{.last = *end};
    if (shared_log_) progress.last = shared_log_->journal().last_restored(id).value_or(*end);
    report([replica = id, progress](LocalReplicas& to) { to.on_progress(replica, progress); });
  }
}

Status ReplicaSet::start(const Identity& identity) {
  {
    std::lock_guard lock(mutex_);
    if (topology_ == nullptr)
      topology_ = std::make_shared<Topology>(Topology{catalog_, identity, {}});
  }
  if (!salvages_) report_survivors();
  if (Status s = follow_catalog(); !s.ok()) return s;
  const auto find_backup = [dir = options_.data_dir](const std::string& name) {
    Keyspace keyspace;
    keyspace.name = name;
    const std::string folder = staging_folder(dir, keyspace);
    return has_staged_backup(folder) ? planned_settings(folder) : "";
  };
  report([find_backup](LocalReplicas& to) { to.find_backups_with(find_backup); });
  is_starting_ = false;
  thread_ = std::thread([this] { run(); });
  return Status();
}

void ReplicaSet::check_catalog(const std::function<bool()>& is_pointless) {
  if (!has_replicas_ || salvages_) return;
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
  home_->post([home = home_, on_groups](Node&) { home->controller().check_catalog(on_groups); });
  // This node may have been the leader, so allow for an election.
  const uint64_t election_ms = options_.node.raft.election_ticks * options_.tick_ms;
  wait_until(kCatalogAgeMsMax + 3 * election_ms, is_over);
  if (!is_over())
    KVS_LOG(kWarn, "keyspace", "'default' does not respond: using the saved list of keyspaces");
}

void ReplicaSet::stop_hosting() {
  {
    std::lock_guard lock(mutex_);
    is_stopping_ = true;
  }
  wake_.notify_one();
  if (thread_.joinable()) thread_.join();
}

void ReplicaSet::close() {
  loop_.stop();
  std::map<raft::NodeId, ReplicaPtr> stopped;
  {
    std::lock_guard lock(mutex_);
    stopped.swap(running_);
    received_.clear();
  }
  stopped.clear();
  close_unused(/*waits=*/true);
  shared_log_.reset();
}

// ---- Lookups

ReplicaSet::ReplicaPtr ReplicaSet::find(raft::NodeId replica) const {
  const auto found = running_.find(replica);
  return found == running_.end() ? nullptr : found->second;
}

ReplicaSet::ReplicaPtr ReplicaSet::find_serving(const Keyspace& keyspace) const {
  if (keyspace.group < checked_groups_end_ && !live_groups_.contains(keyspace.group))
    return nullptr;
  for (const ReplicaInfo& listed : keyspace.replicas) {
    ReplicaPtr replica = listed.node == node_ ? find(listed.id) : nullptr;
    if (replica != nullptr && replica->serves()) return replica;
  }
  return nullptr;
}

// NOT_FOUND is final to clients, so only a node that hears of new keyspaces may say so.
Status ReplicaSet::not_in_catalog(Bytes name) const {
  const Status missing = keyspace_not_found(name);
  const uint64_t heartbeat_ms = options_.node.raft.heartbeat_ticks * options_.tick_ms;
  if (home_->engine()->gate().is_fresh(std::max(kCatalogAgeMsMax, 4 * heartbeat_ms)))
    return missing;
  return {
      Code::kUnreachable,
      missing.message() + " as far as this node knows, but it is not up to date with 'default'"};
}

Result<ReplicaSet::ReplicaPtr> ReplicaSet::serving(Bytes name, uint64_t group) const {
  std::lock_guard lock(mutex_);
  const Keyspace* keyspace = catalog_->find(name);
  if (keyspace == nullptr) return not_in_catalog(name);
  if (group != 0 && group != keyspace->group) {
    return Status(Code::kNotFound, fmt::format("the keyspace '{}' was deleted meanwhile", name),
                  Reason::kKeyspaceNotFound);
  }
  if (ReplicaPtr replica = find_serving(*keyspace)) return replica;
  if (salvages_) {
    return Status(
        Code::kUnreachable,
        fmt::format(
            "the keyspace '{}' cannot be salvaged on this node: see its log, and try another node",
            name));
  }
  return not_hosted(*keyspace, options_.name);
}

uint64_t ReplicaSet::group_of(Bytes name) const {
  std::lock_guard lock(mutex_);
  const Keyspace* keyspace = catalog_->find(name);
  return keyspace != nullptr ? keyspace->group : 0;
}

Result<ReplicaSet::Location> ReplicaSet::locate(Bytes name, const NodeView& home) const {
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

std::vector<ReplicaSet::ReplicaPtr> ReplicaSet::running() const {
  std::vector<ReplicaPtr> all;
  std::lock_guard lock(mutex_);
  for (const auto& [id, replica] : running_) all.push_back(replica);
  return all;
}

bool ReplicaSet::catalog_mentions(raft::NodeId node) const {
  const std::lock_guard lock(mutex_);
  return catalog_->mentions(node);
}

void ReplicaSet::end_calls() const {
  if (!has_replicas_.load()) return;
  std::lock_guard lock(mutex_);
  for (const auto& [id, replica] : running_) replica->replica().raft_thread().end_calls();
}

// ---- Events

void ReplicaSet::on_topology(const TopologyPtr& topology) {
  std::lock_guard lock(mutex_);
  topology_ = topology;
  for (const auto& [id, replica] : running_) replica->on_topology(topology);
  if (keeps_catalog_ || topology->catalog->version <= catalog_->version) return;
  catalog_ = topology->catalog;
  has_work_ = true;
  wake_.notify_one();
}

void ReplicaSet::set_history(const HistoryLimits& history) {
  std::lock_guard lock(mutex_);
  history_ = history;
  for (const auto& [id, replica] : running_)
    replica->replica().post([history](Node& node) { node.set_history_limits(history); });
}

// Wakes the loop once for all of them, so that their responses leave together too.
void ReplicaSet::on_frames(std::span<const IncomingMessage> messages) {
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

void ReplicaSet::report(std::function<void(LocalReplicas&)> change) {
  home_->post([home = home_, apply = std::move(change)](Node&) {
    apply(home->controller().local_replicas());
  });
}

void ReplicaSet::deliver() {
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

Result<std::unique_ptr<plugin::RxStream>> ReplicaSet::on_stream(const kvs_stream_info& info) {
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
  if (Status s = joins ? space_.begin_snapshot(id) : Status(); !s.ok()) return s;
  Result<std::unique_ptr<plugin::RxStream>> stream =
      replica->replica().accept_snapshot(frame->from, frame->message.view());
  if (!stream) return stream.status();
  if (!space_.lacks_space(id)) report([id](LocalReplicas& to) { to.on_lacks_space(id, false); });
  const auto may_write = [this, id, joins] {
    Status fits = joins ? space_.check_chunk(id) : Status();
    if (!fits.ok()) report([id](LocalReplicas& to) { to.on_lacks_space(id, true); });
    return fits;
  };
  return std::unique_ptr<plugin::RxStream>(
      std::make_unique<ReplicaStream>(std::move(replica), std::move(*stream), may_write));
}

}  // namespace kvstore::node::runtime
