#include "controller/replicas/hosting.hpp"

#include <map>
#include <utility>

namespace kvstore::node {

Status Hosting::update(const CatalogPtr& catalog) {
  Status first;
  const auto note = [&first](Status status) {
    if (!status.ok() && (first.ok() || first.code() == Code::kCancelled)) first = std::move(status);
  };
  // Save first: a restart with an older catalog would miss the files of a deleted replica.
  if (catalog->version > record_.catalog->version) note(save({catalog, record_.newest_created}));
  note(destroy_dropped());
  stop_unusable();
  note(create_new());
  for (const Keyspace& keyspace : record_.catalog->keyspaces) note(start_oldest(keyspace));
  return first;
}

Status Hosting::save(const HostingRecord& record) {
  Status saved = port_->save(record);
  if (saved.ok()) record_ = record;
  return saved;
}

Status Hosting::destroy_dropped() {
  const auto is_dropped = [this](raft::NodeId id) { return record_.catalog->has_dropped(id); };
  std::erase_if(lost_, is_dropped);
  for (const raft::NodeId id : std::set(on_disk_)) {
    if (!is_dropped(id)) continue;
    if (port_->is_damaged(id) && port_->awaits_successor(id)) continue;
    running_.erase(id);
    if (Status s = port_->destroy(id); !s.ok()) return s;
    on_disk_.erase(id);
  }
  return Status();
}

void Hosting::stop_unusable() {
  for (const raft::NodeId id : on_disk_) {
    if (port_->is_damaged(id) && running_.erase(id) != 0) port_->stop(id);
  }
  for (const Keyspace& old : record_.catalog->predecessors) {
    for (const ReplicaInfo& replica : old.replicas) {
      if (running_.erase(replica.id) != 0) port_->stop(replica.id);
    }
  }
}

Status Hosting::create_new() {
  std::map<raft::NodeId, const Keyspace*> wanted;
  const CatalogPtr catalog = record_.catalog;
  for (const Keyspace& keyspace : catalog->keyspaces) {
    for (const ReplicaInfo& replica : keyspace.replicas) {
      if (replica.node == node_ && replica.id > record_.newest_created)
        wanted.emplace(replica.id, &keyspace);
    }
  }
  for (const auto& [id, keyspace] : wanted) {
    on_disk_.insert(id);  // a failure may leave files
    const Status created = port_->create(*keyspace, id);
    if (created.code() == Code::kInvalid && keyspace->is_restored) {
      on_disk_.erase(id);
    } else if (!created.ok()) {
      return created;
    }
    if (Status s = save({catalog, id}); !s.ok()) return s;
  }
  return Status();
}

// A replica that is built again on this node waits until its predecessor is dropped.
Status Hosting::start_oldest(const Keyspace& keyspace) {
  raft::NodeId oldest;
  for (const ReplicaInfo& replica : keyspace.replicas) {
    if (replica.node != node_ || replica.id > record_.newest_created) continue;
    if (!on_disk_.contains(replica.id) || port_->is_damaged(replica.id)) {
      if (lost_.insert(replica.id).second) port_->on_lost(keyspace, replica.id);
    } else if (!oldest || replica.id < oldest) {
      oldest = replica.id;
      lost_.erase(oldest);
    }
  }
  if (!oldest || running_.contains(oldest)) return Status();
  Status started = port_->start(record_.catalog, oldest);
  if (started.ok()) running_.insert(oldest);
  return started;
}

}  // namespace kvstore::node
