// The part of ReplicaSet that runs on `kvs-keyspaces`: it creates, starts and deletes the replicas.
#include <chrono>
#include <utility>

#include <fmt/format.h>
#include <pthread.h>
#include <unistd.h>

#include "base/log.hpp"
#include "runtime/stores/new_stores.hpp"
#include "runtime/keyspaces/replica_set.hpp"
#include "runtime/keyspaces/survivor.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr std::chrono::seconds kHostingRetry{1};
// A restore leaves this much room, for the files that its stores write when they close.
constexpr uint64_t kRestoreMarginBytes = 16 << 20;

bool restores(const Keyspace& keyspace, raft::NodeId replica) {
  return keyspace.is_restored && keyspace.founders.find(replica) != nullptr;
}

}  // namespace

void ReplicaSet::run() {
  pthread_setname_np(pthread_self(), "kvs-keyspaces");
  const std::chrono::milliseconds verify_interval(options_.node.verify_interval_ms);
  while (true) {
    {
      std::unique_lock lock(mutex_);
      const auto is_due = [this] { return has_work_ || is_stopping_; };
      if (must_repeat_) {
        wake_.wait_for(lock, kHostingRetry, is_due);
      } else if (verify_interval.count() != 0) {
        wake_.wait_for(lock, verify_interval / 10, is_due);
      } else {
        wake_.wait(lock, is_due);
      }
      if (is_stopping_) return;
    }
    if (Status s = follow_catalog(); !s.ok()) return node_calls_.fatal(s);
    if (verify_interval.count() != 0) verify_journal();
  }
}

Status ReplicaSet::follow_catalog() {
  CatalogPtr catalog;
  {
    std::lock_guard lock(mutex_);
    has_work_ = false;
    catalog = catalog_;
  }
  lacks_room_ = must_repeat_ = false;
  Status status = hosting_->update(catalog);
  drop_deleted_writes();
  must_repeat_ = !close_unused(/*waits=*/false) || !status.ok() || must_repeat_;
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
    closing_.erase(id);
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
  if (running().size() + closing_.size() < Catalog::kNodeReplicasMax) return Status();
  lacks_room_ = true;
  return {Code::kBusy, "clients still use a deleted replica, whose place this one needs"};
}

// A restore stops before it reaches the reserve.  There, the other keyspaces would refuse puts,
// and on a full disk this thread would wait forever.  `backup` is empty in
// a recovery.
Status ReplicaSet::may_restore(raft::NodeId replica, const std::string& backup,
                               uint64_t needed_bytes) const {
  {
    const std::lock_guard lock(mutex_);
    if (is_stopping_ || catalog_->has_dropped(replica))
      return {Code::kCancelled, "the restore was interrupted"};
  }
  if (space_.room_bytes() >= kRestoreMarginBytes + needed_bytes) return Status();
  const Result<uint64_t> free = free_bytes_of(options_.data_dir);
  if (!free) return free.status();
  const uint64_t reserve = options_.node.disk_reserve_bytes;
  if (backup.empty()) {
    return {Code::kNoSpace,
            fmt::format("the copy stopped with {} MiB free, to protect the reserve of {} MiB: add "
                        "disk space, or delete keys of another keyspace and compact its history",
                        *free >> 20, reserve >> 20)};
  }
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
  Status status = log->open(options_, *keys_, !has_journal_, node_calls_.fatal);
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
  if (status.ok()) status = node_calls_.mark_has_hosted();
  if (!status.ok()) return in_keyspace(keyspace.name, status);
  const Keyspace* predecessor = hosting_->record().catalog->predecessor(keyspace.name);
  if (predecessor != nullptr && restores(keyspace, replica))
    return recover(keyspace, replica, *predecessor);
  const std::string staged = staging_folder(options_.data_dir, keyspace);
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
  return in_keyspace(keyspace.name, status);
}

Status ReplicaSet::recover(const Keyspace& keyspace, raft::NodeId replica,
                           const Keyspace& predecessor) {
  const ReplicaOptions options = options_for(keyspace, replica);
  const ReplicaInfo* own = predecessor.staying_on(keyspace.find(replica)->node_name);
  if (own == nullptr) return corrupt("the catalog of keyspaces lacks the survivor of a recovery");
  const raft::NodeId source = own->id;
  if (is_starting_) return {Code::kCancelled, "the node is starting"};
  if (closing_.contains(source)) {
    lacks_room_ = true;
    return in_keyspace(
        keyspace.name,
        {Code::kBusy, "the recovery waits for clients that still use the old replica"});
  }
  std::unique_lock lock(mutex_);
  const Survivor survivor{predecessor, source, options_for(predecessor, source), topology_->self};
  lock.unlock();
  const auto may_continue = std::bind_front(&ReplicaSet::may_restore, this, replica, "");
  const auto copy = [&](const SnapshotSource& state) {
    return create_stores(options, *keys_, keyspace, replica,
                         {survivor.options.data_dir, nullptr, may_continue, state});
  };
  // The remains of an interrupted copy would take its space.
  if (Status s = remove_replica_folder(options.data_dir); !s.ok()) return s;
  Status status = read_survivor(survivor, shared_process(), *keys_,
                                std::bind_front(may_continue, uint64_t{0}), copy);
  if (status.ok() || status.code() == Code::kCancelled) return status;
  failed_restores_[replica] = status.message();
  const Status removed = remove_replica_folder(options.data_dir);
  return removed.ok() ? invalid(status.message()) : removed;
}

Replica::Process ReplicaSet::shared_process() {
  Replica::Process process = home_->process();
  process.fatal = node_calls_.fatal;
  process.loop = &loop_;
  process.log_writer = shared_log_ ? shared_log_->writer() : nullptr;
  process.peers = &sender_;
  return process;
}

Status ReplicaSet::start(const CatalogPtr& catalog, raft::NodeId id) {
  if (omitted_.contains(id)) return Status();
  const Keyspace& keyspace = *catalog->keyspace_of(id);
  if (Status s = make_room(); !s.ok()) return in_keyspace(keyspace.name, s);
  if (Status s = open_shared_log(); !s.ok()) return s;
  std::unique_lock lock(mutex_);
  auto first = std::make_shared<Topology>(*topology_);
  lock.unlock();
  first->catalog = catalog;
  // The last reference may end on any thread, which must not wait for the stores to close.
  const auto hand_back = [this](HostedReplica* unused) {
    std::lock_guard held(mutex_);
    unused_.emplace_back(unused);
    has_work_ = true;
    wake_.notify_one();
  };
  ReplicaOptions options = options_for(keyspace, id);
  if (options_.add_keyspace_metrics) options_.add_keyspace_metrics(&options);
  Replica::Process process = shared_process();
  process.contain = std::bind_front(&ReplicaSet::contain, this, id, options.data_dir);
  ReplicaPtr replica(new HostedReplica(process, std::move(options), id, first,
                                       std::bind_front(&ReplicaSet::report, this)),
                     hand_back);
  if (Status s = replica->start(*keys_, options_.apis, salvages_); !s.ok()) {
    replica.reset();
    close_unused(/*waits=*/false);
    lock.lock();
    has_work_ = false;  // the next attempt waits for kHostingRetry
    lock.unlock();
    must_repeat_ = true;
    return omit_if_damaged(keyspace, id, s);
  }
  KVS_LOG(kInfo, "keyspace", "keyspace={} started in {}", keyspace.name, replica->folder());
  has_replicas_ = true;
  lock.lock();
  replica->on_topology(topology_);
  replica->replica().post([history = history_](Node& node) { node.set_history_limits(history); });
  running_.emplace(id, std::move(replica));
  return Status();
}

void ReplicaSet::stop(raft::NodeId id) {
  std::unique_lock lock(mutex_);
  const ReplicaPtr replica = find(id);
  running_.erase(id);
  lock.unlock();
  if (replica == nullptr) return;
  const bool is_dropped = hosting_->record().catalog->has_dropped(id);
  replica->retire(
      {Code::kClosed, is_dropped ? "the keyspace was deleted, or its replica on this node was moved"
                      : is_damaged(id) ? "the replica on this node is damaged"
                                       : "the keyspace is being recovered"});
  closing_.insert(id);
}

Status ReplicaSet::destroy(raft::NodeId id) {
  stop(id);
  if (closing_.contains(id)) {
    doomed_.insert(id);
    return Status();
  }
  const std::string folder = folders_.at(id);
  if (Status s = remove_replica_folder(folder); !s.ok()) return s;
  KVS_LOG(kInfo, "keyspace", "deleted {}{}", folder,
          is_damaged(id) ? ", which was damaged and is no longer needed" : "");
  folders_.erase(id);
  space_.forget(id);
  if (quarantine_.remove(id) && shared_log_ != nullptr) {
    shared_log_->writer()->post([this] {  // that thread may be replacing the journal
      SharedLog::remove_replaced(options_);
      return Status();
    });
  }
  return Status();
}

void ReplicaSet::on_lost(const Keyspace& keyspace, raft::NodeId replica) {
  if (salvages_ && options_.apis.empty()) return;  // --salvage copies only `default`
  std::string problem = replica_folder(options_.data_dir, keyspace, replica) + " is missing";
  const auto failed = failed_restores_.extract(replica);
  Loss loss = Loss::kMissing;
  if (const auto damage = quarantine_.find(replica)) {
    problem = fmt::format("{} is damaged ({})", folders_.at(replica), damage->cause);
    loss = damage->wants_repair && options_.repairs ? Loss::kRepairable : Loss::kDamaged;
  } else if (restores(keyspace, replica) &&
             hosting_->record().catalog->predecessor(keyspace.name) != nullptr) {
    problem = "the recovery has failed, and has kept the surviving replicas" +
              (failed ? ": " + failed.mapped() : "");
  } else if (failed || restores(keyspace, replica)) {
    problem =
        fmt::format("{} run 'kvstore-client keyspace recover {} --restore-on NODE'",
                    failed ? failed.mapped() + "; then" : problem + "; if its restore has failed,",
                    keyspace.name);
  }
  KVS_LOG(kError, "keyspace",
          "keyspace={} has no replica on this node: {}; {}see 'kvstore-client cluster-status'",
          keyspace.name, problem, loss == Loss::kRepairable ? "its repair is requested: " : "");
  report([=](LocalReplicas& to) { to.on_lost(replica, problem, loss); });
}

}  // namespace kvstore::node::runtime
