#include "runtime/keyspaces/quarantine.hpp"

#include "data_dir/damage_mark.hpp"

namespace kvstore::node::runtime {

Status Quarantine::load(raft::NodeId replica, const std::string& folder) {
  const Result<std::string> cause = damage_of(folder);
  if (!cause || cause->empty()) return cause.status();
  const std::lock_guard lock(mutex_);
  replicas_[replica] = {*cause, is_repair_requested(folder)};
  return Status();
}

Status Quarantine::add(raft::NodeId replica, const std::string& folder, const Status& why,
                       const std::function<Status()>& may_repair) {
  const std::lock_guard lock(mutex_);
  if (replicas_.contains(replica)) return Status();
  const Status allowed = may_repair();
  const std::string cause = why.message() + (allowed.ok() ? "" : "; " + allowed.message());
  Status marked = mark_for_repair(folder, cause, allowed.ok());
  if (marked.ok()) replicas_[replica] = {cause, allowed.ok()};
  return marked;
}

std::optional<Quarantine::Damage> Quarantine::find(raft::NodeId replica) const {
  const std::lock_guard lock(mutex_);
  const auto found = replicas_.find(replica);
  return found != replicas_.end() ? std::optional(found->second) : std::nullopt;
}

bool Quarantine::remove(raft::NodeId replica) {
  const std::lock_guard lock(mutex_);
  return replicas_.erase(replica) != 0 && replicas_.empty();
}

}  // namespace kvstore::node::runtime
