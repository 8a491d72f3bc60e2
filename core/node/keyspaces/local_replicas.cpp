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

void LocalReplicas::tick(uint64_t now_ms, FunctionRef<void(ControlPtr)> submit) {
  if (views_.empty() || now_ms < next_report_ms_) return;
  next_report_ms_ = now_ms + kRemovalReportMs;
  const CatalogPtr catalog = ctx_.catalog();
  std::erase_if(views_, [&](const auto& view) { return catalog->has_dropped(view.first); });
  std::vector<uint64_t> removed;
  for (const auto& [id, view] : views_) {
    const Keyspace* keyspace = catalog->keyspace_of(id);
    if (keyspace == nullptr || !view || view->role != raft::Role::kLeader) continue;
    // A view has only committed changes of the membership.
    for (const ReplicaInfo& replica : keyspace->replicas) {
      if (view->membership.is_removed(replica.id)) removed.push_back(replica.id.value);
    }
  }
  if (removed.empty()) return;
  auto report = std::make_unique<Control>();
  report->verb = kReplicaRemovedVerb;
  report->from_node = true;
  report->json = text_of(nlohmann::json{{"replicas", removed}});
  report->deadline_ms = now_ms + kRemovalReportMs;
  report->done = Completion<ControlOutcome>([](ControlOutcome&&) {});
  submit(std::move(report));
}

void LocalReplicas::describe(ControlPtr control) const {
  nlohmann::json replicas = nlohmann::json::object();
  for (const auto& [id, view] : views_) {
    replicas[std::to_string(id.value)] = {{"state", replica_state(view)},
                                          {"term", view ? view->term.value : 0},
                                          {"leads", view && view->role == raft::Role::kLeader}};
  }
  control->finish(
      Code::kOk, {},
      text_of(nlohmann::json{{"version", ctx_.catalog()->version}, {"replicas", replicas}}));
}

}  // namespace kvstore::node
