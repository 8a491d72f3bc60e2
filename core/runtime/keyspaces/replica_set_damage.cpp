// The part of ReplicaSet that keeps damage in one replica, or in the journal, from the others.
#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "base/log.hpp"
#include "data_dir/damage_mark.hpp"
#include "runtime/keyspaces/replica_set.hpp"
#include "runtime/keyspaces/survivor.hpp"

namespace kvstore::node::runtime {

bool ReplicaSet::contain(raft::NodeId replica, const std::string& folder, const Status& why) {
  if (is_damaged(replica)) return true;
  if (!node_calls_.is_repairable(why)) return false;
  if (Status s = quarantine_.add(replica, folder, why, node_calls_.count_damage); !s.ok()) {
    KVS_LOG(kError, "keyspace", "cannot mark {} as damaged: {}", folder, s.message());
    return false;
  }
  const std::lock_guard lock(mutex_);
  has_work_ = true;
  wake_.notify_one();
  return true;
}

bool ReplicaSet::is_damaged(raft::NodeId replica) const {
  return quarantine_.find(replica).has_value();
}

bool ReplicaSet::awaits_successor(raft::NodeId replica) {
  const std::string name = std::filesystem::path(folders_.at(replica)).stem();
  const std::lock_guard lock(mutex_);
  const Keyspace* keyspace = catalog_->find(name);
  if (keyspace == nullptr) return false;
  const bool waits =
      catalog_->predecessor(name) != nullptr ||
      (keyspace->staying_on(options_.name) != nullptr && find_serving(*keyspace) == nullptr);
  must_repeat_ = must_repeat_ || waits;
  return waits;
}

void ReplicaSet::warn_of_remote_keyspaces() const {
  const std::lock_guard lock(mutex_);
  for (const Keyspace& keyspace : catalog_->keyspaces) {
    std::set<std::string> nodes;
    for (const ReplicaInfo& replica : keyspace.replicas) nodes.insert(replica.node_name);
    if (nodes.contains(options_.name)) continue;
    KVS_LOG(kWarn, "server", "this node has no replica of the keyspace {}: salvage it on {}",
            keyspace.name, fmt::format("{}", fmt::join(nodes, ", ")));
  }
}

Status ReplicaSet::salvage(const std::string& name, const Identity& identity,
                           const std::function<Status(Bytes)>& sink) {
  const HostingRecord& record = hosting_->record();
  const Keyspace* keyspace = record.catalog->find(name);
  if (keyspace == nullptr) return keyspace_not_found(name);
  for (const auto& [id, folder] : folders_) {
    if (keyspace->find(id) == nullptr || id > record.newest_created) continue;
    if (is_damaged(id))
      return corrupt(folder + " was found damaged; try another node, or --salvage-damaged");
    if (omitted_.contains(id)) return corrupt(folder + " is damaged; try another node");
    return read_survivor({*keyspace, id, options_for(*keyspace, id), identity}, shared_process(),
                         *keys_, always_continue,
                         [&](const SnapshotSource& source) { return source(sink); });
  }
  return invalid(fmt::format("this node has no replica of the keyspace '{}'", name));
}

// Any log may lack writes that only the journal had, so all replicas must be built again.
Status ReplicaSet::give_up_journal(const Status& why) {
  if (!node_calls_.is_repairable(why)) return why;
  const auto refuse = [&why](const Status& obstacle) {
    return corrupt(why.message() + "; " + obstacle.message());
  };
  const Catalog& catalog = *hosting_->record().catalog;
  std::vector<raft::NodeId> affected;
  for (const Keyspace& keyspace : catalog.keyspaces) {
    const Keyspace* old = catalog.predecessor(keyspace.name);
    if (old != nullptr && old->staying_on(options_.name) != nullptr)
      return refuse(not_repaired(fmt::format("'{}' is being recovered", keyspace.name)));
    for (const ReplicaInfo& replica : keyspace.replicas) {
      if (replica.node_name != options_.name || is_damaged(replica.id)) continue;
      // A missing folder could come back, and would need its records.
      if (keyspace.staying() < Keyspace::kReplicasToRebuildMin || !folders_.contains(replica.id))
        return refuse(not_repaired(fmt::format("'{}' has too few replicas", keyspace.name)));
      affected.push_back(replica.id);
    }
  }
  if (Status s = affected.empty() ? Status() : node_calls_.count_damage(); !s.ok())
    return refuse(s);
  for (const raft::NodeId id : affected) {
    if (Status s = quarantine_.add(id, folders_.at(id), why, always_continue); !s.ok()) return s;
  }
  if (Status s = SharedLog().replace(options_, *keys_); !s.ok()) return s;
  return open_shared_log();
}

void ReplicaSet::verify_journal() {
  const uint64_t now_ms = home_->process().clock->now_ms();
  if (shared_log_ == nullptr || now_ms < next_journal_check_ms_) return;
  next_journal_check_ms_ = now_ms + options_.node.verify_interval_ms;
  shared_log_->verify([this, log = shared_log_.get()](const Status& why) {
    if (!node_calls_.is_repairable(why)) return why;
    // This loses nothing, so it is right even on a failing disk.
    (void)node_calls_.count_damage();
    KVS_LOG(kError, "keyspace", "{}; replacing the journal, which loses nothing", why.message());
    Status replaced = log->replace(options_, *keys_);
    if (replaced.ok()) SharedLog::remove_replaced(options_);
    return replaced;
  });
}

}  // namespace kvstore::node::runtime
