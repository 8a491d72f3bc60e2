#include "node/keyspaces/local_replicas.hpp"

#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>

#include "node/json_bytes.hpp"

namespace kvstore::node {
namespace {

constexpr uint64_t kRemovalReportMs = 1'000;

const char* replica_state(const std::optional<NodeView>& view) {
  if (!view) return "lost";
  return serves_requests(*view) ? "voter" : "joining";
}

}  // namespace

bool serves_requests(const NodeView& view) {
  return !view.removed && view.membership.find(view.id) != nullptr &&
         std::ranges::count(view.voters, view.identity.name) != 0;
}

ControlPtr removal_report(const std::vector<uint64_t>& replicas, uint64_t now_ms) {
  auto report = std::make_unique<Control>();
  report->verb = kReplicaRemovedVerb;
  report->from_node = true;
  report->json = text_of(nlohmann::json{{"replicas", replicas}});
  report->deadline_ms = now_ms + kRemovalReportMs;
  report->done = Completion<ControlOutcome>([](ControlOutcome&&) {});
  return report;
}

void LocalReplicas::tick(uint64_t now_ms, FunctionRef<void(ControlPtr)> submit) {
  if (views_.empty() || now_ms < next_report_ms_) return;
  next_report_ms_ = now_ms + kRemovalReportMs;
  std::erase_if(views_,
                [this](const auto& view) { return ctx_.catalog()->has_dropped(view.first); });
  const std::vector<uint64_t> replicas = removed();
  if (!replicas.empty() && !ctx_.is_host_only()) submit(removal_report(replicas, now_ms));
}

// Returns the replicas that the catalog still lists, but a group that is led from here has removed.
std::vector<uint64_t> LocalReplicas::removed() const {
  std::vector<uint64_t> ids;
  for (const auto& [id, view] : views_) {
    const Keyspace* keyspace = ctx_.catalog()->keyspace_of(id);
    if (keyspace == nullptr || !view || view->role != raft::Role::kLeader) continue;
    // A view has only committed changes of the membership.
    for (const ReplicaInfo& replica : keyspace->replicas) {
      if (view->membership.is_removed(replica.id)) ids.push_back(replica.id.value);
    }
  }
  return ids;
}

void LocalReplicas::describe(ControlPtr control) const {
  nlohmann::json replicas = nlohmann::json::object();
  for (const auto& [id, view] : views_) {
    replicas[std::to_string(id.value)] = {{"state", replica_state(view)},
                                          {"term", view ? view->term.value : 0},
                                          {"leads", view && view->role == raft::Role::kLeader}};
  }
  control->finish(Code::kOk, {},
                  text_of(nlohmann::json{{"version", ctx_.catalog()->version},
                                         {"applied_index", ctx_.applied().index.value},
                                         {"removed", removed()},
                                         {"replicas", replicas}}));
}

}  // namespace kvstore::node
