// Finds the keyspaces that cannot serve.  The leader of `default` does this for the metrics,
// because a keyspace without a running replica has no series of its own.  It also starts the
// repair of damaged replicas, mends placements, and undoes deletions that were interrupted.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <utility>

#include "controller/keyspaces/keyspace_survey.hpp"
#include "controller/keyspaces/keyspace_verbs.hpp"

namespace kvstore::node {

class KeyspaceMonitor {
 public:
  KeyspaceMonitor(const Context& ctx, const AppliedCatalog& catalog, const LocalReplicas& local,
                  Forwarder& forwarder, KeyspaceVerbs& verbs)
      : ctx_(ctx), catalog_(catalog), local_(local), forwarder_(forwarder), verbs_(verbs) {}

  void tick(uint64_t now_ms);
  // The keyspaces that had no leader in the last two surveys.  Empty unless this node leads.
  const std::set<std::string>& unavailable() const { return unavailable_; }
  // The keyspaces that no agent backs up, provided that others have one.  Likewise.
  const std::set<std::string>& without_backup() const { return without_backup_; }

 private:
  void on_survey(const Survey& survey);
  void find_missing_backups(const Survey& survey);
  void abandon_old_deletions();

  const Context& ctx_;
  const AppliedCatalog& catalog_;
  const LocalReplicas& local_;
  Forwarder& forwarder_;
  KeyspaceVerbs& verbs_;

  uint64_t next_survey_ms_ = 0;
  std::set<std::string> leaderless_;  // in the last survey, which may have met an election
  std::set<std::string> unavailable_, without_backup_;
  std::set<std::pair<uint64_t, uint64_t>>
      deletions_;  // at the last survey: group, version of the quota
};

}  // namespace kvstore::node
