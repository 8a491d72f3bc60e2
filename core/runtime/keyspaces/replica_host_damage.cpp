// The part of ReplicaHost that keeps damage in one replica, or in the journal, from the others.
#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "base/log.hpp"
#include "data_dir/damage_mark.hpp"
#include "data_dir/layout.hpp"
#include "data_dir/node_files.hpp"
#include "runtime/keyspaces/replica_host.hpp"

namespace kvstore::node::runtime {

// ---- One replica

bool ReplicaHost::contain(raft::NodeId replica, const std::string& folder, const Status& why,
                          bool is_final) {
  if (!is_damaged_store(why) && !is_damaged(replica)) return false;
  const Status marked = quarantine_.add(replica, folder, why, is_final, services_->clock.now_ms(),
                                        [&] { return check_may_replace(replica, folder, why); });
  if (!marked.ok()) {
    KVS_LOG(kError, "keyspace", "cannot mark {} as damaged: {}", folder, marked.message());
    return false;
  }
  wake();
  return true;
}

Status ReplicaHost::check_may_replace(raft::NodeId replica, const std::string& folder,
                                      const Status& why) {
  services_->show_damage_time(services_->clock.wall_ms());
  if (why.reason() == Reason::kContradicted)
    return not_repaired("this node may have the only copy of some writes");
  if (Status s = node_calls_.check_may_repair(); !s.ok()) return s;
  const uint64_t now_ms = services_->clock.now_ms();
  const std::lock_guard lock(mutex_);
  auto& [last, last_ms] = replaced_[std::filesystem::path(folder).stem()];
  if (last && last != replica && now_ms < last_ms + kReplacementIntervalMsMin)
    return not_repaired("it was damaged twice in a day, and the disk may be failing");
  last = replica;
  last_ms = now_ms;
  return Status();
}

Status ReplicaHost::omit_if_damaged(const Keyspace& keyspace, raft::NodeId replica,
                                    const Status& outcome) {
  if (!outcome.ok() && contain(replica, folders_.at(replica), outcome, /*is_final=*/false))
    return Status();
  return in_keyspace(keyspace.name, outcome);
}

// A missing folder usually waits for its disk.  During the repair of the node, it was lost together
// with the stores of `default`.
Status ReplicaHost::give_up_missing(const HostingRecord& record) {
  for (const Keyspace& keyspace : record.catalog->keyspaces) {
    const ReplicaInfo* own = keyspace.staying_on(options_.name);
    if (own == nullptr || own->id > record.newest_created || folders_.contains(own->id) ||
        keyspace.staying() < Keyspace::kReplicasToRebuildMin)
      continue;
    const std::string folder = options_for(keyspace, own->id).data_dir;
    Status status = make_durable_directory(folder);
    if (status.ok()) status = mark_damaged(folder, "its files were lost", /*may_repair=*/true);
    if (!status.ok()) return status;
  }
  return Status();
}

bool ReplicaHost::is_damaged(raft::NodeId replica) const {
  return quarantine_.find(replica).has_value();
}

// Once its replacement has begun, a replica would only keep that from starting.
void ReplicaHost::review_quarantine() {
  const CatalogPtr catalog = registry_->catalog();
  const auto may_run = [&](raft::NodeId id, bool is_held) {
    const Keyspace* keyspace = catalog->keyspace_of(id);
    // Hosting must have stopped it, and its stores must be closed.
    return keyspace != nullptr && !keyspace->find(id)->leaving && !closing_.contains(id) &&
           (!is_held || hosting_->has_reported_lost(id));
  };
  must_repeat_ = quarantine_.review(services_->clock.now_ms(), may_run) || must_repeat_;
}

bool ReplicaHost::awaits_successor(raft::NodeId replica) {
  const std::string name = std::filesystem::path(folders_.at(replica)).stem();
  const CatalogPtr catalog = registry_->catalog();
  const Keyspace* keyspace = catalog->find(name);
  if (keyspace == nullptr) return false;
  const bool waits =
      catalog->predecessor(name) != nullptr ||
      (keyspace->staying_on(options_.name) != nullptr && !registry_->serves(*keyspace));
  must_repeat_ = must_repeat_ || waits;
  return waits;
}

// A recovery has not read the damaged replicas, which may have writes that the new keyspace lacks.
// They move to a folder that a salvage can read, while the saved catalog still describes them.
Status ReplicaHost::keep_unmerged(const Catalog& next) {
  for (const auto& [id, folder] : folders_) {
    const Keyspace* old = hosting_->record().catalog->owner_of(id);
    const Keyspace* successor = old != nullptr ? next.find(old->name) : nullptr;
    if (successor == nullptr || successor->group == old->group || !next.has_dropped(id) ||
        !quarantine_.knows(id) || layout::lacks(folder, layout::kState))
      continue;
    const std::string kept = layout::next_old_data_folder(data_dir());
    Status status = make_durable_directory(layout::path(kept, layout::kReplicas));
    if (status.ok()) status = copy_node_files(data_dir(), kept);
    if (status.ok())
      status = rename_durably(folder, layout::replica_folder(kept, old->name, id.value));
    if (!status.ok()) return status;
    KVS_LOG(kWarn, "keyspace",
            "keyspace={} was recovered without this node's damaged replica, which may have newer "
            "writes: kept it in {}",
            old->name, kept);
  }
  return Status();
}

// ---- The journal

// Any log may lack writes that only the journal had, so all replicas must be built again.
Status ReplicaHost::give_up_journal(const Status& why) {
  if (!is_damaged_store(why)) return why;
  const auto refuse = [&why](const Status& obstacle) {
    return corrupt(why.message() + "; " + obstacle.message());
  };
  const HostingRecord& record = hosting_->record();
  std::vector<std::pair<raft::NodeId, std::string>> affected;
  for (const Keyspace& keyspace : record.catalog->keyspaces) {
    const Keyspace* old = record.catalog->predecessor(keyspace.name);
    if (old != nullptr && old->staying_on(options_.name) != nullptr)
      return refuse(not_repaired(fmt::format("'{}' is being recovered", keyspace.name)));
    for (const ReplicaInfo& replica : keyspace.replicas) {
      if (replica.node_name != options_.name || replica.id > record.newest_created ||
          quarantine_.find(replica.id).value_or(Quarantine::Damage()).is_final)
        continue;
      // A missing folder could come back, and would need its records.
      if (keyspace.staying() < Keyspace::kReplicasToRebuildMin || !folders_.contains(replica.id))
        return refuse(not_repaired(fmt::format("'{}' has too few replicas", keyspace.name)));
      affected.emplace_back(replica.id, folders_.at(replica.id));
    }
  }
  for (const auto& [id, folder] : affected) {
    if (Status s = node_calls_.check_may_repair(); !s.ok()) return refuse(s);
    if (!contain(id, folder, why, /*is_final=*/true)) return why;
  }
  if (Status s = SharedLog().replace(options_.replica, *keys_); !s.ok()) return s;
  return open_shared_log();
}

// A running node has all of the journal's writes in its logs, so a new journal loses nothing.
void ReplicaHost::watch_journal() {
  if (shared_log_ == nullptr) return;
  const auto replace = [this, log = shared_log_.get()](const Status& why) {
    // The logs could not take the writes.  Those replicas accept no new ones.
    const auto lacks_files = [](const ReplicaPtr& one) {
      return !one->replica().check_files().ok();
    };
    if (std::ranges::any_of(registry_->running(), lacks_files) ||
        !layout::has(data_dir(), layout::kHostingRecord))
      return Status();
    services_->show_damage_time(services_->clock.wall_ms());
    KVS_LOG(kError, "keyspace", "{}; replacing the journal, which loses nothing", why.message());
    Status replaced = log->replace(options_.replica, *keys_);
    if (replaced.ok()) SharedLog::remove_replaced(options_.replica);
    return replaced;
  };
  shared_log_->check_files(replace);
  const uint64_t now_ms = services_->clock.now_ms();
  const uint64_t interval_ms = options_.replica.node.verify_interval_ms;
  if (interval_ms == 0 || now_ms < next_journal_check_ms_) return;
  next_journal_check_ms_ = now_ms + interval_ms;
  shared_log_->verify(replace);
}

}  // namespace kvstore::node::runtime
