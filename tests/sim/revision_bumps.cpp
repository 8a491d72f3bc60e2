#include "sim/revision_bumps.hpp"

#include <algorithm>

#include <fmt/format.h>

namespace kvstore::sim {
namespace {

// Keep bumps rare, because each one restarts watchers and readers of old revisions.
constexpr uint64_t kBumpPercent = 12;
constexpr uint64_t kBumpMax = 20;
// One in this many is a compaction at the newest revision instead.
constexpr uint64_t kCompactEvery = 3;

}  // namespace

void RevisionBumps::act() {
  std::erase_if(calls_, [this](const auto& entry) {
    const auto& [revision, call] = entry;
    if (!call->outcome) return false;
    if (call->outcome->code != Code::kOk) return true;
    coverage_->count(Fault::kRevisionBumped);
    reached_ = std::max(reached_, revision);
    uint64_t& acked = checker_->ledger().acked_revision;
    acked = std::max(acked, revision);
    return true;
  });
  for (size_t i = 0; i < cluster_->size(); ++i) {
    SimNode& node = (*cluster_)[i];
    if (!node.running()) continue;
    const kv::Revisions revisions = *kv::read_revisions(**node.store().open_view());
    if (revisions.current > reached_ && revisions.oldest_watchable <= reached_)
      checker_->violated("no revision of before a bump is accepted",
                         fmt::format("{} reads from revision {} on after a bump to {}", node.name(),
                                     revisions.compacted, reached_));
  }
  World& world = cluster_->world;
  const size_t asked = world.below(cluster_->size());
  if (!world.chance(kBumpPercent) || !(*cluster_)[asked].running()) return;
  const uint64_t newest = (*cluster_)[asked].store_revision();
  const uint64_t revision = newest + 1 + world.below(kBumpMax);
  if (revision % kCompactEvery == 0) {
    cluster_->control(asked, "admin.compact", fmt::format(R"({{"revision": {}}})", newest));
    return;
  }
  calls_.emplace_back(revision, cluster_->control(asked, "admin.bump-revision",
                                                  fmt::format(R"({{"revision": {}}})", revision)));
}

}  // namespace kvstore::sim
