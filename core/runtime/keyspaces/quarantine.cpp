#include "runtime/keyspaces/quarantine.hpp"

#include <algorithm>

#include "base/log.hpp"
#include "data_dir/damage_mark.hpp"
#include "data_dir/durable_file.hpp"
#include "runtime/fatal.hpp"

namespace kvstore::node::runtime {

Status Quarantine::load(raft::NodeId replica, const std::string& folder, uint64_t now_ms) {
  const Result<DamageMark> mark = read_damage_mark(folder);
  if (!mark || mark->cause.empty()) return mark.status();
  const std::lock_guard lock(mutex_);
  replicas_[replica] = {folder,
                        {mark->cause, static_cast<bool>(mark->successor), mark->is_final},
                        /*failures=*/1,
                        /*is_held=*/mark->is_final,
                        now_ms + kProbationMs};
  return Status();
}

Status Quarantine::add(raft::NodeId replica, const std::string& folder, const Status& why,
                       bool is_final, uint64_t now_ms, FunctionRef<Status()> may_repair) {
  const std::lock_guard lock(mutex_);
  Entry& entry = replicas_.try_emplace(replica, Entry{folder}).first->second;
  if (entry.damage.is_final || (entry.is_held && !is_final)) return Status();
  entry.is_held = true;
  if (entry.failures++ == 0 && !is_final) {
    entry.damage.cause = why.message();
    entry.review_ms = now_ms;
    return Status();
  }
  const Status allowed = may_repair();
  const std::string cause = why.message() + (allowed.ok() ? "" : "; " + allowed.message());
  entry.damage = {cause, allowed.ok()};
  entry.review_ms = now_ms + retry_pause_ms(entry.failures - 1);
  if (!is_final && !allowed.ok()) return Status();
  Status marked = make_durable_directory(folder);  // it may have been deleted
  if (marked.ok())
    marked = is_final ? mark_damaged(folder, cause, allowed.ok()) : request_repair(folder, cause);
  entry.damage.is_final = is_final && marked.ok();
  return is_final ? marked : Status();
}

std::optional<Quarantine::Damage> Quarantine::find(raft::NodeId replica) const {
  const std::lock_guard lock(mutex_);
  const auto found = replicas_.find(replica);
  if (found == replicas_.end() || !found->second.is_held) return std::nullopt;
  return found->second.damage;
}

bool Quarantine::knows(raft::NodeId replica) const {
  const std::lock_guard lock(mutex_);
  return replicas_.contains(replica);
}

bool Quarantine::review(uint64_t now_ms, FunctionRef<bool(raft::NodeId, bool is_held)> may_run) {
  const std::lock_guard lock(mutex_);
  for (auto it = replicas_.begin(); it != replicas_.end();) {
    Entry& entry = it->second;
    if (entry.damage.is_final || now_ms < entry.review_ms || !may_run(it->first, entry.is_held)) {
      ++it;
    } else if (std::exchange(entry.is_held, false) || !withdraw_repair(entry.folder).ok()) {
      entry.review_ms = now_ms + kProbationMs;
      ++it;
    } else {
      it = replicas_.erase(it);
    }
  }
  return std::ranges::any_of(replicas_,
                             [](const auto& one) { return !one.second.damage.is_final; });
}

bool Quarantine::remove(raft::NodeId replica) {
  const std::lock_guard lock(mutex_);
  return replicas_.erase(replica) != 0 && replicas_.empty();
}

}  // namespace kvstore::node::runtime
