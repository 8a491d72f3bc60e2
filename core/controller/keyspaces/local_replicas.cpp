#include "controller/keyspaces/local_replicas.hpp"

#include <algorithm>
#include <utility>

#include <kvstore/sdk/text/keyspace_name.hpp>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "controller/keyspaces/hosts.hpp"
#include "kv/mirror/state.hpp"
#include "node/arguments.hpp"
#include "node/auth/documents.hpp"
#include "node/json_bytes.hpp"

namespace kvstore::node {
namespace {

constexpr uint64_t kRemovalReportMs = 1'000;
constexpr uint64_t kStandbyLagMsMax = 60'000;  // as in the alert KvstoreStandbyLags

}  // namespace

bool serves_requests(const NodeView& view) {
  return !view.removed && view.membership.find(view.id) != nullptr &&
         std::ranges::count(view.voters, view.identity.name) != 0;
}

ControlPtr removal_report(const std::vector<uint64_t>& replicas, uint64_t now_ms) {
  return own_request(Addressee::kCluster, kReplicaRemovedVerb,
                     text_of(nlohmann::json{{"replicas", replicas}}), now_ms + kRemovalReportMs,
                     [](ControlOutcome&&) {});
}

const char* auth_mode_of(const AppliedReport& applied) {
  return auth::mode_name(applied.rules != nullptr ? applied.rules->mode() : kv::auth::Mode::kOff);
}

std::string exposure_of(const Keyspace& keyspace, const ReplicaProgress& progress,
                        const AppliedReport& home) {
  // Any other keyspace is about to be closed.
  const bool stays_open = home.rules != nullptr && home.rules->mode() == kv::auth::Mode::kOn &&
                          !home.rules->covers_keyspaces() && !progress.is_unified &&
                          progress.directory_version != 0 && progress.auth != "on";
  if (!stays_open) return "";
  return fmt::format(
      "'{}' is open to anyone, unlike 'default': give its clients credentials, and run "
      "'kvstore-client auth unify'",
      keyspace.name);
}

void LocalReplicas::tick(uint64_t now_ms, FunctionRef<void(ControlPtr)> submit) {
  if (replicas_.empty() || now_ms < next_report_ms_) return;
  next_report_ms_ = now_ms + kRemovalReportMs;
  std::erase_if(replicas_,
                [this](const auto& local) { return catalog_->has_dropped(local.first); });
  const std::vector<uint64_t> replicas = removed();
  if (!replicas.empty() && !ctx_.is_host_only()) submit(removal_report(replicas, now_ms));
}

// Returns the replicas that the catalog still lists, but a group that is led from here has removed.
std::vector<uint64_t> LocalReplicas::removed() const {
  std::vector<uint64_t> ids;
  for (const auto& [id, local] : replicas_) {
    const std::optional<NodeView>& view = local.view;
    const Keyspace* keyspace = catalog_->keyspace_of(id);
    if (keyspace == nullptr || !view || view->role != raft::Role::kLeader) continue;
    // The survivors of a recovery stay until the data is on a second disk again.
    const Keyspace* old = catalog_->predecessor(keyspace->name);
    if (old != nullptr && view->voters.size() >= std::min<size_t>(2, keyspace->staying()))
      ids.push_back(old->replicas.front().id.value);
    // A view has only committed changes of the membership.
    for (const ReplicaInfo& replica : keyspace->replicas) {
      if (view->membership.is_removed(replica.id)) ids.push_back(replica.id.value);
    }
  }
  return ids;
}

void LocalReplicas::describe(ControlPtr control, uint64_t token) const {
  nlohmann::json replicas = nlohmann::json::object();
  for (const auto& [id, local] : replicas_) {
    const auto& [view, progress, problem, lacks_space, loss] = local;
    const char* state = view && serves_requests(*view) ? "voter" : "joining";
    replicas[std::to_string(id.value)] = {
        {"state", problem.empty() ? state : "lost"},
        {"term", view ? view->term.value : 0},
        {"leads", view && view->role == raft::Role::kLeader},
        {"keys", progress.keys},
        {"bytes", progress.bytes},
        {"applied_index", progress.applied_index},
        {"received_bytes", progress.received_bytes},
        {"auth", progress.auth},
        {"backup_time_ms", progress.backup_time_ms},
        {"copy_bytes", progress.copy_bytes},
        {"last_term", progress.last.term.value},
        {"last_index", progress.last.index.value},
        {"is_primary", progress.is_primary},
        {"lacks_space", lacks_space},
        {"is_damaged", loss != Loss::kMissing},
        {"wants_repair", loss == Loss::kRepairable},
        {"dispute", progress.dispute},
        {"quota_version", progress.quota_version},
        {"directory_version", progress.directory_version},
        {"is_unified", progress.is_unified},
        {"voters", view ? view->voters : std::vector<std::string>()},
        {"problem", problem}};
    for (const raft::NodeId other : progress.reverted)
      replicas[std::to_string(id.value)]["reverted"].push_back(other.value);
  }
  const std::string sought = Arguments(control->json).text("backup_of").value_or("");
  const BackupReport backup =
      find_backup_ && sdk::is_keyspace_name(sought) ? find_backup_(sought) : BackupReport();
  const kv::auth::RulesPtr& rules = ctx_.applied().rules;
  control->finish(Code::kOk, {},
                  text_of(nlohmann::json{{"version", catalog_->version},
                                         {"has_backup", backup.exists},
                                         {"backup_settings", backup.settings},
                                         {"backup_problem", backup.problem},
                                         {"backup_time_ms", backup.time_ms},
                                         {"applied_index", ctx_.applied().index.value},
                                         {"rules_revision", rules ? rules->revision() : 0},
                                         {"token", token},
                                         {"room_bytes", reserve_.room_bytes()},
                                         {"removed", removed()},
                                         {"replicas", replicas}}));
}

std::string LocalReplicas::one_way_link() const {
  for (const auto& [id, local] : replicas_) {
    const Keyspace* keyspace = catalog_->keyspace_of(id);
    if (keyspace != nullptr && !local.progress.one_way_link.empty())
      return fmt::format("in '{}', {}", keyspace->name, local.progress.one_way_link);
  }
  return "";
}

std::string LocalReplicas::standby_problem() const {
  const kv::MirrorStatePtr& role = ctx_.applied().mirror;
  if (role == nullptr) return "";
  std::vector<std::string> problems;
  if (!role->report.missing.empty())
    problems.push_back("it lacks the keyspaces " + role->report.missing);
  if (const uint64_t lag_ms = role->cluster_lag_ms(ctx_.ports().clock->wall_ms());
      lag_ms > kStandbyLagMsMax)
    problems.push_back(fmt::format("it is up to {} s behind its primary", lag_ms / 1000));
  for (const auto& [id, local] : replicas_) {
    const Keyspace* keyspace = catalog_->keyspace_of(id);
    if (role->is_whole && keyspace != nullptr && local.view && serves_requests(*local.view) &&
        local.progress.is_primary != role->is_primary())
      problems.push_back(fmt::format("'{}' has another role than 'default'", keyspace->name));
  }
  if (problems.empty()) return "";
  return fmt::format("{}: see 'kvstore-client mirror status'", fmt::join(problems, "; "));
}

std::string LocalReplicas::problem() const {
  const size_t eligible_hosts = count_eligible(hosts_of(ctx_), *catalog_);
  std::vector<std::string> problems;
  for (const auto& [id, local] : replicas_) {
    const Keyspace* keyspace = catalog_->keyspace_of(id);
    if (keyspace == nullptr || keyspace->find(id)->leaving) continue;
    if (!local.problem.empty()) {
      problems.push_back(fmt::format("the replica of '{}' is {}", keyspace->name,
                                     local.loss == Loss::kMissing ? "lost" : "damaged"));
    } else if (!local.progress.dispute.empty()) {
      problems.push_back(fmt::format("in '{}', {}", keyspace->name, local.progress.dispute));
    } else if (!local.progress.alarms.empty()) {
      problems.push_back(fmt::format("in '{}', {}", keyspace->name, local.progress.alarms));
    } else if (local.view && serves_requests(*local.view) && !local.view->leader) {
      problems.push_back(fmt::format("'{}' has no leader", keyspace->name));
    } else if (const std::string lack = shortage_of(*keyspace, eligible_hosts); !lack.empty()) {
      problems.push_back(fmt::format("'{}' {}", keyspace->name, lack));
    } else if (std::string open = exposure_of(*keyspace, local.progress, ctx_.applied());
               !open.empty()) {
      problems.push_back(std::move(open));
    }
  }
  return fmt::format("{}", fmt::join(problems, "; "));
}

}  // namespace kvstore::node
