#include "controller/keyspaces/keyspace_monitor.hpp"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

namespace kvstore::node {
namespace {

constexpr uint64_t kMonitorIntervalMs = 2'500;

}  // namespace

void KeyspaceMonitor::tick(uint64_t now_ms) {
  if (!ctx_.leads() || catalog_->keyspaces.empty()) {
    leaderless_.clear();
    unavailable_.clear();
    without_backup_.clear();
  } else if (now_ms >= next_survey_ms_) {
    next_survey_ms_ = now_ms + kMonitorIntervalMs;
    take_survey(ctx_, local_, &forwarder_, now_ms + kSurveyTimeoutMs,
                std::bind_front(&KeyspaceMonitor::on_survey, this));
  }
}

// This is always safe: a request that still waits begins again.
void KeyspaceMonitor::abandon_old_deletions() {
  const auto before = std::exchange(deletions_, {});
  for (const Keyspace& keyspace : catalog_->keyspaces) {
    if (!keyspace.quota.stays_empty) continue;
    const std::pair deletion{keyspace.group, keyspace.quota.version};
    deletions_.insert(deletion);
    if (!before.contains(deletion)) continue;
    verbs_.change_automatically([name = keyspace.name](Placement* placement) {
      if (const Result<Keyspace*> found = placement->find(name)) (*found)->keep_empty(false);
    });
  }
}

void KeyspaceMonitor::find_missing_backups(const Survey& survey) {
  without_backup_.clear();
  bool has_any = false;
  const auto add = [&](const std::string& name, uint64_t backup_time_ms) {
    has_any = has_any || backup_time_ms != 0;
    if (backup_time_ms == 0) without_backup_.insert(name);
  };
  add(std::string(kDefaultKeyspace), ctx_.backup_time_ms());
  for (const Keyspace& keyspace : catalog_->keyspaces) {
    if (const ReplicaInfo* leader = survey.leader_of(keyspace))
      add(keyspace.name, std::max(survey.progress_of(leader->id)->backup_time_ms,
                                  ctx_.backup_time_ms(keyspace.cluster)));
  }
  if (!has_any) without_backup_.clear();
}

void KeyspaceMonitor::on_survey(const Survey& survey) {
  find_missing_backups(survey);
  const std::set<std::string> before = std::exchange(leaderless_, {});
  unavailable_.clear();
  for (const Keyspace& keyspace : catalog_->keyspaces) {
    if (survey.has_leader(keyspace) || survey.is_restoring(keyspace)) continue;
    leaderless_.insert(keyspace.name);
    if (before.contains(keyspace.name)) unavailable_.insert(keyspace.name);
  }
  if (!ctx_.leads() || ctx_.failed()) return;
  abandon_old_deletions();
  std::vector<raft::NodeId> damaged;
  for (const Keyspace& keyspace : catalog_->keyspaces) {
    for (const ReplicaInfo& replica : keyspace.replicas) {
      if (survey.is_repair_due(keyspace, replica, ctx_.membership())) damaged.push_back(replica.id);
    }
  }
  verbs_.change_automatically(
      [damaged, found = survey.findings(*catalog_, ctx_.membership())](Placement* placement) {
        placement->set_findings(found);
        for (const raft::NodeId replica : damaged) placement->repair(replica);
        placement->mend();
      });
}

}  // namespace kvstore::node
