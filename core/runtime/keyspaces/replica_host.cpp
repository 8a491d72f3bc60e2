#include "runtime/keyspaces/replica_host.hpp"

#include <chrono>
#include <utility>

#include <fmt/format.h>
#include <pthread.h>
#include <unistd.h>

#include "base/log.hpp"
#include "data_dir/durable_file.hpp"
#include "data_dir/layout.hpp"
#include "runtime/disk/holdings_file.hpp"
#include "runtime/engine/snapshot_export.hpp"
#include "runtime/stores/new_stores.hpp"
#include "runtime/stores/replica_files.hpp"
#include "runtime/stores/stopped_replica.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr std::chrono::seconds kHostingRetry{1};
// A restore leaves this much room, for the files that its stores write when they close.
constexpr uint64_t kRestoreMarginBytes = 16 << 20;

bool restores(const Keyspace& keyspace, raft::NodeId replica) {
  return keyspace.is_restored && keyspace.founders.find(replica) != nullptr;
}

// Returns null if the replica's folder is only the remains of a deletion or a creation.
const Keyspace* recorded_keyspace(const HostingRecord& record, raft::NodeId replica) {
  return replica <= record.newest_created ? record.catalog->owner_of(replica) : nullptr;
}

}  // namespace

// ---- Starting and stopping

Status ReplicaHost::claim(const ProcessOptions& options, const IdentityFile& node) {
  options_ = options;
  options_.master_keys = {};
  options_.master_keys.restore_key = options.master_keys.restore_key;
  Result<ReplicaFiles> files =
      read_replica_files(data_dir(), node.id, keys_->keyring(), node.has_hosted);
  if (!files) return files.status();
  identity_.id = node.id;
  has_journal_ = files->has_journal;
  // open() deals with damage.
  if (Status s = has_journal_ ? SharedLog::check(options_.replica) : Status();
      !s.ok() && !is_damaged_store(s))
    return s;
  folders_ = std::move(files->folders);
  if (Status s = node.former_id ? give_up_missing(files->record) : Status(); !s.ok()) return s;
  std::set<raft::NodeId> on_disk;
  for (const auto& [id, folder] : folders_) {
    on_disk.insert(id);
    const Keyspace* keyspace = recorded_keyspace(files->record, id);
    if (Status s = quarantine_.load(id, folder, services_->clock.now_ms()); !s.ok()) return s;
    if (keyspace == nullptr || is_damaged(id)) continue;
    Status status = read_holdings(folder).status();
    if (status.ok()) status = StoreOpener().claim(options_for(*keyspace, id), false, false);
    if (Status s = omit_if_damaged(*keyspace, id, status); !s.ok()) return s;
  }
  registry_->open(node.id, files->record.catalog, [this] { wake(); });
  hosting_.emplace(node.id, std::move(files->record), std::move(on_disk),
                   static_cast<HostingPort*>(this));
  return Status();
}

Status ReplicaHost::open() {
  if (!has_journal_) return Status();
  Status opened = open_shared_log();
  if (is_damaged_store(opened)) opened = open_shared_log();  // confirms the damage
  if (!opened.ok()) return give_up_journal(opened);
  // No replica may start before all are checked: it could lack writes, and make new ones.
  for (const auto& [id, folder] : folders_) {
    const Keyspace* keyspace = recorded_keyspace(hosting_->record(), id);
    if (keyspace == nullptr || is_damaged(id)) continue;
    const auto omit = [&, replica = id](const Status& why) {
      return omit_if_damaged(*keyspace, replica, why);
    };
    if (Status s = shared_log_->check_replica(id, options_for(*keyspace, id), *keys_, omit);
        !s.ok())
      return s;
  }
  return Status();
}

// The survivors of a recovery never run again, but a repeated recovery must compare their logs.
void ReplicaHost::report_survivors() {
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
    registry_->report(
        [replica = id, progress](LocalReplicas& to) { to.on_progress(replica, progress); });
  }
}

Status ReplicaHost::start(const Identity& identity) {
  identity_ = identity;
  registry_->set_self(identity);
  report_survivors();
  if (Status s = follow_catalog(); !s.ok()) return s;
  const auto find_backup = [dir = data_dir(), key = options_.master_keys.restore_key,
                            encrypts = keys_->keyring() != nullptr](const std::string& name) {
    return describe_backup(layout::restore_folder(dir, name), key, encrypts);
  };
  registry_->report([find_backup](LocalReplicas& to) { to.find_backups_with(find_backup); });
  is_starting_ = false;
  thread_ = std::thread([this] { run(); });
  return Status();
}

void ReplicaHost::stop_hosting() {
  {
    std::lock_guard lock(mutex_);
    is_stopping_ = true;
  }
  wake_.notify_one();
  if (thread_.joinable()) thread_.join();
}

void ReplicaHost::close() {
  registry_->close();
  close_unused(/*waits=*/true);
  shared_log_.reset();
}

// ---- The thread

void ReplicaHost::run() {
  pthread_setname_np(pthread_self(), "kvs-keyspaces");
  while (true) {
    bool must_follow = must_repeat_;
    {
      std::unique_lock lock(mutex_);
      const auto is_due = [this] { return has_work_ || is_stopping_; };
      if (must_repeat_ || shared_log_ != nullptr) {
        wake_.wait_for(lock, kHostingRetry, is_due);
      } else {
        wake_.wait(lock, is_due);
      }
      must_follow = must_follow || has_work_;
      if (is_stopping_) return;
    }
    if (Status s = must_follow ? follow_catalog() : Status(); !s.ok()) return node_calls_.fatal(s);
    watch_journal();
  }
}

void ReplicaHost::wake() {
  const std::lock_guard lock(mutex_);
  has_work_ = true;
  wake_.notify_one();
}

Status ReplicaHost::follow_catalog() {
  {
    std::lock_guard lock(mutex_);
    has_work_ = false;
  }
  lacks_room_ = must_repeat_ = false;
  Status status = hosting_->update(registry_->catalog());
  if (shared_log_ != nullptr) {
    shared_log_->writer()->drop_absent(
        [saved = hosting_->record().catalog](raft::NodeId id) { return saved->has_dropped(id); });
  }
  must_repeat_ = !close_unused(/*waits=*/false) || !status.ok() || must_repeat_;
  review_quarantine();
  if (status.code() == Code::kCancelled) return Status();  // a restore was put off
  const bool may_pass = status.code() == Code::kNoSpace || status.code() == Code::kNoMemory ||
                        (status.code() == Code::kBusy && lacks_room_);
  if (std::exchange(last_problem_, status.message()) != status.message() && may_pass)
    KVS_LOG(kWarn, "keyspace", "{}; trying again every second", status.message());
  return may_pass ? Status() : status;
}

// Unless `waits`, it leaves those whose threads may wait for a peer, and then returns false.
bool ReplicaHost::close_unused(bool waits) {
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
Status ReplicaHost::make_room() {
  close_unused(/*waits=*/false);
  if (registry_->running().size() + closing_.size() < Catalog::kNodeReplicasMax) return Status();
  lacks_room_ = true;
  return {Code::kBusy, "clients still use a deleted replica, whose place this one needs"};
}

// A restore stops before it reaches the reserve.  There, the other keyspaces would refuse puts,
// and on a full disk this thread would wait forever.  `backup` is empty in
// a recovery.
Status ReplicaHost::may_restore(raft::NodeId replica, const std::string& backup,
                                uint64_t needed_bytes) {
  const bool is_dropped = registry_->catalog()->has_dropped(replica);
  {
    const std::lock_guard lock(mutex_);
    if (is_stopping_ || is_dropped) return {Code::kCancelled, "the restore was interrupted"};
  }
  if (services_->space.room_bytes(layout::path(data_dir(), layout::kReplicas)) >=
      kRestoreMarginBytes + needed_bytes)
    return Status();
  const Result<uint64_t> free = free_bytes_of(data_dir());
  if (!free) return free.status();
  const uint64_t reserve = options_.replica.node.disk_reserve_bytes;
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
Status ReplicaHost::open_shared_log() {
  if (shared_log_ != nullptr || (!has_journal_ && !node_calls_.shares_syncs())) return Status();
  auto log = std::make_unique<SharedLog>();
  Status status = log->open(options_.replica, *keys_, !has_journal_, node_calls_.fatal);
  if (status.ok() && !has_journal_)
    status = write_hosting_record(data_dir(), identity_.id, keys_->keyring(), hosting_->record(),
                                  /*has_journal=*/true);
  if (!status.ok()) return status;
  has_journal_ = true;
  shared_log_ = std::move(log);
  return Status();
}

ReplicaOptions ReplicaHost::options_for(const Keyspace& keyspace, raft::NodeId replica) {
  const std::string& folder =
      folders_.emplace(replica, layout::replica_folder(data_dir(), keyspace.name, replica.value))
          .first->second;
  return replica_options(options_.replica, keyspace, folder);
}

Status ReplicaHost::save(const HostingRecord& record) {
  const std::string backup = std::exchange(used_backup_, {});
  if (Status s = keep_unmerged(*record.catalog); !s.ok()) return s;
  if (Status s =
          write_hosting_record(data_dir(), identity_.id, keys_->keyring(), record, has_journal_);
      !s.ok())
    return s;
  if (Status s = backup.empty() ? Status() : remove_folder(backup); !s.ok())
    KVS_LOG(kWarn, "keyspace", "{}", s.message());
  return Status();
}

Status ReplicaHost::create(const Keyspace& keyspace, raft::NodeId replica) {
  const ReplicaOptions options = options_for(keyspace, replica);  // destroy() needs the folder
  Status status = make_room();
  if (status.ok()) status = node_calls_.mark_has_hosted();
  if (!status.ok()) return in_keyspace(keyspace.name, status);
  // A restore takes long, and only the APIs can cancel it.
  if (is_starting_ && restores(keyspace, replica))
    return {Code::kCancelled, "the node is starting"};
  const Keyspace* predecessor = hosting_->record().catalog->predecessor(keyspace.name);
  if (predecessor != nullptr && !keyspace.ignores_survivors && restores(keyspace, replica))
    return recover(keyspace, replica, options.data_dir, *predecessor);
  const std::string staged = layout::restore_folder(data_dir(), keyspace.name);
  const std::string backup = restores(keyspace, replica) ? staged : "";
  if (backup.empty() && ::access(staged.c_str(), F_OK) == 0) {
    KVS_LOG(kWarn, "keyspace",
            "{} is not used: to restore it, delete the keyspace and create it with --restore-on {}",
            staged, options_.name);
  }
  status = create_stores(options, *keys_, keyspace, replica,
                         {backup, options_.master_keys.restore_key,
                          std::bind_front(&ReplicaHost::may_restore, this, replica, backup)});
  if (status.ok()) used_backup_ = backup;
  if (status.code() == Code::kInvalid) failed_restores_[replica] = status.message();
  return in_keyspace(keyspace.name, status);
}

Status ReplicaHost::recover(const Keyspace& keyspace, raft::NodeId replica,
                            const std::string& folder, const Keyspace& predecessor) {
  const ReplicaInfo* own = predecessor.staying_on(keyspace.find(replica)->node_name);
  if (own == nullptr) return corrupt("the catalog of keyspaces lacks the survivor of a recovery");
  if (closing_.contains(own->id)) {
    lacks_room_ = true;
    return in_keyspace(
        keyspace.name,
        {Code::kBusy, "the recovery waits for clients that still use the old replica"});
  }
  // The remains of an interrupted copy would take its space.
  if (Status s = remove_folder(folder); !s.ok()) return s;
  Status status = copy_survivor(predecessor, own->id, keyspace, replica);
  if (status.ok() || status.code() == Code::kCancelled) return status;
  failed_restores_[replica] = status.message();
  const Status removed = remove_folder(folder);
  return removed.ok() ? invalid(status.message()) : removed;
}

Status ReplicaHost::copy_survivor(const Keyspace& predecessor, raft::NodeId source,
                                  const Keyspace& keyspace, raft::NodeId replica) {
  const ReplicaOptions options = options_for(predecessor, source);
  const auto may_continue = std::bind_front(&ReplicaHost::may_restore, this, replica, "");
  StoppedReplica survivor;
  Status status = survivor.open(options, *keys_);
  if (status.ok() && shared_log_ != nullptr) status = shared_log_->repeat(source, &survivor.log());
  if (status.ok())
    status = apply_whole_log(survivor.log(), &survivor.state(),
                             std::bind_front(may_continue, uint64_t{0}));
  if (!status.ok()) return status;
  const Result<std::unique_ptr<kv::View>> view = survivor.state().open_view();
  if (!view) return view.status();
  Identity old = identity_;
  old.cluster = predecessor.cluster;
  old.id = source;
  const SnapshotSource state =
      std::bind_front(export_snapshot_file, view->get(), old, keys_->keyring() != nullptr,
                      services_->clock.wall_ms());
  return create_stores(options_for(keyspace, replica), *keys_, keyspace, replica,
                       {options.data_dir, nullptr, may_continue, state});
}

Status ReplicaHost::start(const CatalogPtr& catalog, raft::NodeId id) {
  const Keyspace& keyspace = *catalog->keyspace_of(id);
  if (Status s = make_room(); !s.ok()) return in_keyspace(keyspace.name, s);
  if (Status s = open_shared_log(); !s.ok()) return s;
  auto first = std::make_shared<Topology>(*registry_->topology());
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
  HostedReplica::Shared shared{services_,
                               registry_->loop(),
                               shared_log_ ? shared_log_->writer() : nullptr,
                               registry_->sender(),
                               std::bind_front(&ReplicaRegistry::report, registry_),
                               std::bind_front(&ReplicaHost::contain, this, id, options.data_dir),
                               node_calls_.fatal};
  ReplicaPtr replica(new HostedReplica(std::move(shared), std::move(options), id, first),
                     hand_back);
  // Its reports count again from now on.
  if (quarantine_.knows(id)) registry_->report([id](LocalReplicas& to) { to.on_found(id); });
  if (Status s = replica->start(*keys_, options_.apis); !s.ok()) {
    replica.reset();
    close_unused(/*waits=*/false);
    {
      const std::lock_guard lock(mutex_);
      has_work_ = false;  // the next attempt waits for kHostingRetry
    }
    must_repeat_ = true;
    return omit_if_damaged(keyspace, id, s);
  }
  // A failure only makes `data-dir prune` refuse, and the next start tries again.
  if (layout::lacks(replica->folder(), layout::kGroup))
    (void)write_durable_file(replica->folder(), layout::kGroup, cluster_id_text(keyspace.cluster));
  KVS_LOG(kInfo, "keyspace", "keyspace={} started in {}", keyspace.name, replica->folder());
  registry_->add(std::move(replica));
  return Status();
}

void ReplicaHost::stop(raft::NodeId id) {
  const ReplicaPtr replica = registry_->remove(id);
  if (replica == nullptr) return;
  const bool is_dropped = hosting_->record().catalog->has_dropped(id);
  replica->retire(
      {Code::kClosed, is_dropped ? "the keyspace was deleted, or its replica on this node was moved"
                      : is_damaged(id) ? "the replica on this node is damaged"
                                       : "the keyspace is being recovered"});
  closing_.insert(id);
}

Status ReplicaHost::destroy(raft::NodeId id) {
  stop(id);
  if (closing_.contains(id)) {
    doomed_.insert(id);
    return Status();
  }
  const std::string folder = folders_.at(id);
  if (Status s = remove_folder(folder); !s.ok()) return s;
  KVS_LOG(kInfo, "keyspace", "deleted {}{}", folder,
          is_damaged(id) ? ", which was damaged and is no longer needed" : "");
  folders_.erase(id);
  services_->space.forget(id);
  if (quarantine_.remove(id) && shared_log_ != nullptr) {
    shared_log_->writer()->post([this] {  // that thread may be replacing the journal
      SharedLog::remove_replaced(options_.replica);
      return Status();
    });
  }
  return Status();
}

void ReplicaHost::on_lost(const Keyspace& keyspace, raft::NodeId replica) {
  std::string problem =
      layout::replica_folder(data_dir(), keyspace.name, replica.value) + " is missing";
  const auto failed = failed_restores_.extract(replica);
  Loss loss = Loss::kMissing;
  if (const auto damage = quarantine_.find(replica)) {
    problem = fmt::format("{} is damaged ({})", folders_.at(replica), damage->cause);
    loss =
        damage->wants_repair && options_.replica.node.repairs ? Loss::kRepairable : Loss::kDamaged;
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
  registry_->report([=](LocalReplicas& to) { to.on_lost(replica, problem, loss); });
}

}  // namespace kvstore::node::runtime
