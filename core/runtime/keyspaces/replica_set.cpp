#include "runtime/keyspaces/replica_set.hpp"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include <fmt/format.h>
#include <pthread.h>
#include <unistd.h>

#include "base/log.hpp"
#include "plugin/slice.hpp"
#include "runtime/clock.hpp"
#include "runtime/data_dir/holdings_file.hpp"
#include "runtime/keyspaces/new_stores.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr std::chrono::seconds kHostingRetry{1};
constexpr uint64_t kCatalogAgeMsMax = 3'000;  // a host-only node is polled every second
// A restore leaves this much room, for the files that its stores write when they close.
constexpr uint64_t kRestoreMarginBytes = 16 << 20;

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
  return {
      Code::kUnreachable,
      fmt::format("this node {} the keyspace '{}': {}",
                  is_listed ? "has no working replica of" : "does not host", keyspace.name,
                  others.empty() ? "try again" : fmt::format("use {}", fmt::join(others, ", ")))};
}

bool restores(const Keyspace& keyspace, raft::NodeId replica) {
  return keyspace.is_restored && keyspace.founders.find(replica) != nullptr;
}

// Returns null if the replica's folder is only the remains of a deletion or a creation.
const Keyspace* recorded_keyspace(const HostingRecord& record, raft::NodeId replica) {
  return replica <= record.newest_created ? record.catalog->keyspace_of(replica) : nullptr;
}

Status in_keyspace(const Keyspace& keyspace, const Status& status) {
  if (status.ok()) return status;
  return {status.code(), fmt::format("keyspace '{}': {}", keyspace.name, status.message()),
          status.reason()};
}

}  // namespace

// ---- Starting and stopping

ReplicaSet::ReplicaSet(Replica* home, const KeyringFile* keys,
                       std::function<Status()> mark_has_hosted)
    : home_(home),
      keys_(keys),
      mark_has_hosted_(std::move(mark_has_hosted)),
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
  has_journal_ = files->has_journal;
  const Status journal = has_journal_ ? SharedLog::check(options_) : Status();
  lacks_journal_ = salvages && journal.code() == Code::kNotFound;
  if (!journal.ok() && !lacks_journal_) return journal;
  folders_ = std::move(files->folders);
  std::set<raft::NodeId> on_disk;
  for (const auto& [id, folder] : folders_) {
    on_disk.insert(id);
    const Keyspace* keyspace = recorded_keyspace(files->record, id);
    if (keyspace == nullptr) continue;
    Status status = read_holdings(folder).status();
    if (status.ok()) status = StoreOpener().claim(options_for(*keyspace, id), false, false);
    if (!status.ok()) return in_keyspace(*keyspace, status);
  }
  std::lock_guard lock(mutex_);
  catalog_ = files->record.catalog;
  hosting_.emplace(node_, std::move(files->record), std::move(on_disk),
                   static_cast<HostingPort*>(this));
  return Status();
}

Status ReplicaSet::open() {
  if (lacks_journal_)
    KVS_LOG(kWarn, "keyspace", "salvaging without a journal: keyspaces may lack their last writes");
  if (!has_journal_ || lacks_journal_) return Status();
  if (Status s = open_shared_log(); !s.ok()) return s;
  // No replica may start before all are checked: it could lack writes, and make new ones.
  for (const auto& [id, folder] : folders_) {
    const Keyspace* keyspace = recorded_keyspace(hosting_->record(), id);
    if (keyspace == nullptr) continue;
    if (Status s = shared_log_->check_replica(id, options_for(*keyspace, id), *keys_); !s.ok())
      return in_keyspace(*keyspace, s);
  }
  return Status();
}

Status ReplicaSet::start(const Identity& identity) {
  {
    std::lock_guard lock(mutex_);
    if (topology_ == nullptr)
      topology_ = std::make_shared<Topology>(Topology{catalog_, identity, {}});
  }
  if (Status s = follow_catalog(); !s.ok()) return s;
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
  if (topology->catalog->version <= catalog_->version) return;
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

// ---- The thread

void ReplicaSet::run() {
  pthread_setname_np(pthread_self(), "kvs-keyspaces");
  while (true) {
    {
      std::unique_lock lock(mutex_);
      const auto is_due = [this] { return has_work_ || is_stopping_; };
      if (!must_repeat_) {
        wake_.wait(lock, is_due);
      } else {
        wake_.wait_for(lock, kHostingRetry, is_due);
      }
      if (is_stopping_) return;
    }
    if (Status s = follow_catalog(); !s.ok()) return home_->process().fatal(s);
  }
}

Status ReplicaSet::follow_catalog() {
  CatalogPtr catalog;
  {
    std::lock_guard lock(mutex_);
    has_work_ = false;
    catalog = catalog_;
  }
  lacks_room_ = false;
  Status status = hosting_->update(catalog);
  drop_deleted_writes();
  must_repeat_ = !close_unused(/*waits=*/false) || !status.ok();
  if (status.code() == Code::kCancelled) return Status();  // a restore was put off
  const bool may_pass = status.code() == Code::kNoSpace || status.code() == Code::kNoMemory ||
                        (status.code() == Code::kBusy && lacks_room_);
  if (std::exchange(last_problem_, status.message()) != status.message() && may_pass)
    KVS_LOG(kWarn, "keyspace", "{}; trying again every second", status.message());
  return may_pass ? Status() : status;
}

// Unless `waits`, it leaves those whose threads may wait for a peer, and then returns false.
bool ReplicaSet::close_unused(bool waits) {
  std::vector<std::unique_ptr<HostedReplica>> unused;
  {
    std::lock_guard lock(mutex_);
    unused.swap(unused_);
  }
  bool has_closed_all = true;
  for (std::unique_ptr<HostedReplica>& replica : unused) {
    if (!waits && replica->replica().is_sending_snapshot()) {
      has_closed_all = false;
      std::lock_guard lock(mutex_);
      unused_.push_back(std::move(replica));
      continue;
    }
    const raft::NodeId id = replica->id();
    replica.reset();
    if (doomed_.erase(id) == 0) continue;
    if (Status s = destroy(id); !s.ok())
      KVS_LOG(kWarn, "keyspace", "{}; the next start tries again", s.message());
  }
  return has_closed_all;
}

// A deleted replica has its stores open until its last handle is closed, and the plugins allow only
// KVS_STORAGE_INSTANCES_MAX.
Status ReplicaSet::make_room() {
  close_unused(/*waits=*/false);
  if (running().size() + doomed_.size() < Catalog::kNodeReplicasMax) return Status();
  lacks_room_ = true;
  return {Code::kBusy, "clients still use a deleted replica, whose place this one needs"};
}

// A restore gives up before it reaches the reserve.  There, the other keyspaces would refuse puts
// and drop their history, and on a full disk this thread would wait forever.
Status ReplicaSet::may_restore(raft::NodeId replica, const std::string& backup,
                               uint64_t needed_bytes) const {
  {
    const std::lock_guard lock(mutex_);
    if (is_stopping_ || catalog_->has_dropped(replica))
      return {Code::kCancelled, "the restore was interrupted"};
  }
  if (space_.room_bytes() >= kRestoreMarginBytes + needed_bytes) return Status();
  const Result<uint64_t> free = free_bytes_of(folders_.at(replica));
  if (!free) return free.status();
  const uint64_t reserve = options_.node.disk_reserve_bytes;
  return {Code::kNoSpace,
          fmt::format("the backup of {} MiB does not fit: the restore stopped with {} MiB free, to "
                      "protect the reserve of {} MiB. Add disk space, or move {} to another node",
                      used_bytes_of(backup) >> 20, *free >> 20, reserve >> 20, backup)};
}

// The file `keyspaces` records the journal before it gets a write, so that its loss is noticed.
Status ReplicaSet::open_shared_log() {
  if (shared_log_ != nullptr || lacks_journal_ || (!has_journal_ && !home_->shares_syncs()))
    return Status();
  auto log = std::make_unique<SharedLog>();
  Status status = log->open(options_, *keys_, !has_journal_, home_->process().fatal);
  if (status.ok() && !has_journal_)
    status = write_hosting_record(options_.data_dir, node_, keys_->keyring(), hosting_->record(),
                                  /*has_journal=*/true);
  if (!status.ok()) return status;
  has_journal_ = true;
  shared_log_ = std::move(log);
  return Status();
}

void ReplicaSet::drop_deleted_writes() {
  if (shared_log_ == nullptr) return;
  shared_log_->writer()->drop_absent(
      [saved = hosting_->record().catalog](raft::NodeId id) { return saved->has_dropped(id); });
}

ReplicaOptions ReplicaSet::options_for(const Keyspace& keyspace, raft::NodeId replica) {
  const std::string& folder =
      folders_.emplace(replica, replica_folder(options_.data_dir, keyspace, replica)).first->second;
  return replica_options(options_, keyspace, folder);
}

Status ReplicaSet::save(const HostingRecord& record) {
  const std::string backup = std::exchange(used_backup_, {});
  if (Status s =
          write_hosting_record(options_.data_dir, node_, keys_->keyring(), record, has_journal_);
      !s.ok())
    return s;
  if (Status s = backup.empty() ? Status() : remove_replica_folder(backup); !s.ok())
    KVS_LOG(kWarn, "keyspace", "{}", s.message());
  return Status();
}

Status ReplicaSet::create(const Keyspace& keyspace, raft::NodeId replica) {
  Status status = make_room();
  if (status.ok()) status = mark_has_hosted_();
  if (!status.ok()) return in_keyspace(keyspace, status);
  const std::string staged =
      fmt::format("{}/{}/{}", options_.data_dir, wire::kKeyspaceRestoresName, keyspace.name);
  const std::string backup = restores(keyspace, replica) ? staged : "";
  if (backup.empty() && ::access(staged.c_str(), F_OK) == 0) {
    KVS_LOG(kWarn, "keyspace",
            "{} is not used: to restore it, delete the keyspace and create it with --restore-on {}",
            staged, options_.name);
  }
  const ReplicaOptions options = options_for(keyspace, replica);
  // A restore takes long, and only the APIs can cancel it.
  if (is_starting_ && !backup.empty()) return {Code::kCancelled, "the node is starting"};
  status = create_stores(options, *keys_, keyspace, replica,
                         {backup, options_.master_keys.restore_key,
                          std::bind_front(&ReplicaSet::may_restore, this, replica, backup)});
  if (status.ok()) used_backup_ = backup;
  if (status.code() == Code::kInvalid) failed_restores_[replica] = status.message();
  return in_keyspace(keyspace, status);
}

Status ReplicaSet::start(const CatalogPtr& catalog, raft::NodeId id) {
  const Keyspace& keyspace = *catalog->keyspace_of(id);
  if (Status s = make_room(); !s.ok()) return in_keyspace(keyspace, s);
  if (Status s = open_shared_log(); !s.ok()) return s;
  std::unique_lock lock(mutex_);
  auto first = std::make_shared<Topology>(*topology_);
  lock.unlock();
  first->catalog = catalog;
  Replica::Process process = home_->process();
  process.loop = &loop_;
  process.log_writer = shared_log_ ? shared_log_->writer() : nullptr;
  process.peers = &sender_;
  // The last reference may end on any thread, which must not wait for the stores to close.
  const auto hand_back = [this](HostedReplica* unused) {
    std::lock_guard held(mutex_);
    unused_.emplace_back(unused);
    has_work_ = true;
    wake_.notify_one();
  };
  ReplicaOptions options = options_for(keyspace, id);
  if (options_.add_keyspace_metrics) options_.add_keyspace_metrics(&options);
  ReplicaPtr replica(new HostedReplica(process, std::move(options), id, first,
                                       std::bind_front(&ReplicaSet::report, this)),
                     hand_back);
  if (Status s = replica->start(*keys_, options_.apis, salvages_); !s.ok()) {
    replica.reset();
    close_unused(/*waits=*/false);
    lock.lock();
    has_work_ = false;  // the next attempt waits for kHostingRetry
    return in_keyspace(keyspace, s);
  }
  KVS_LOG(kInfo, "keyspace", "keyspace={} started in {}", keyspace.name, replica->folder());
  has_replicas_ = true;
  lock.lock();
  replica->on_topology(topology_);
  replica->replica().post([history = history_](Node& node) { node.set_history_limits(history); });
  running_.emplace(id, std::move(replica));
  return Status();
}

Status ReplicaSet::destroy(raft::NodeId id) {
  std::unique_lock lock(mutex_);
  const ReplicaPtr replica = find(id);
  running_.erase(id);
  lock.unlock();
  if (replica != nullptr) {
    replica->retire(
        {Code::kClosed, "the keyspace was deleted, or its replica on this node was moved"});
    doomed_.insert(id);
    return Status();
  }
  const std::string folder = folders_.at(id);
  if (Status s = remove_replica_folder(folder); !s.ok()) return s;
  KVS_LOG(kInfo, "keyspace", "deleted {}", folder);
  folders_.erase(id);
  space_.forget(id);
  return Status();
}

void ReplicaSet::on_lost(const Keyspace& keyspace, raft::NodeId replica) {
  std::string problem =
      fmt::format("{} is missing: move the replica, also to this node, to build it again",
                  replica_folder(options_.data_dir, keyspace, replica));
  if (const auto failed = failed_restores_.extract(replica)) {
    problem = failed.mapped() + "; then delete the keyspace with --force, and create it again";
  } else if (restores(keyspace, replica)) {
    problem +=
        "; but if its restore has failed, delete the keyspace with --force, and create it again";
  }
  KVS_LOG(kError, "keyspace", "keyspace={} has no replica on this node: {}", keyspace.name,
          problem);
  report([replica, problem](LocalReplicas& to) { to.on_lost(replica, problem); });
}

}  // namespace kvstore::node::runtime
