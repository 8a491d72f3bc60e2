// A leader removes or demotes a voter only while a majority of the remaining voters is alive: each
// of them ran at some time after the change was asked for.
#include <map>

#include <fmt/format.h>

#include "sim/invariants.hpp"

namespace kvstore::sim {
namespace {

class LiveMajority final : public Invariant {
 public:
  const char* name() const override { return "a removal leaves a live majority"; }

  void on_change(Checker& checker, size_t node, const ObservedState& before,
                 const ObservedState& now) override {
    SimCluster& cluster = checker.cluster();
    if (before.running && !now.running) ended_us_[cluster[node].id()] = cluster.world.now_us();
    if (!before.same_life(now) || now.role != raft::Role::kLeader) return;
    const raft::Configuration& from = checker.configuration_before(node);
    const raft::Configuration& to = cluster[node].raft().configuration();
    for (const raft::Member& member : from.members) {
      if (!member.voter || to.is_voter(member.id)) continue;
      const auto asked = checker.ledger().vote_losses_us.find(member.id);
      if (asked != checker.ledger().vote_losses_us.end())
        check_majority(checker, node, to, asked->second);
    }
  }

 private:
  void check_majority(Checker& checker, size_t leader, const raft::Configuration& to,
                      uint64_t asked_us) {
    SimCluster& cluster = checker.cluster();
    size_t alive = 0;
    for (size_t i = 0; i < cluster.size(); ++i) {
      const auto ended = ended_us_.find(cluster[i].id());
      const bool ran =
          cluster[i].running() || (ended != ended_us_.end() && ended->second >= asked_us);
      if (to.is_voter(cluster[i].id()) && ran) ++alive;
    }
    if (alive >= to.quorum()) return;
    checker.violated(name(), fmt::format("{} leaves {} voters of which {} live",
                                         checker.name(leader), to.voter_count(), alive));
  }

  std::map<raft::NodeId, uint64_t> ended_us_;
};

}  // namespace

std::unique_ptr<Invariant> live_majority() {
  return std::make_unique<LiveMajority>();
}

}  // namespace kvstore::sim
