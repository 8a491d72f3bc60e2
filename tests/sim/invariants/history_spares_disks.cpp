// While a disk is nearly full, deletions do not pile up history: a leader that knows of it admits
// further deletions only after the history of earlier ones is compacted.
#include <map>

#include <fmt/format.h>

#include "sim/invariants.hpp"

namespace kvstore::sim {
namespace {

// The most history that one simulated command creates: ending leases with their keys.
constexpr uint64_t kOneCommandBytes = 1'500;

class HistorySparesDisks final : public Invariant {
 public:
  const char* name() const override { return "history spares full disks"; }

  void on_step(Checker& checker) override {
    SimCluster& cluster = checker.cluster();
    for (size_t i = 0; i < cluster.size(); ++i) {
      if (!cluster[i].running() || !cluster[i].raft().leader_ready() ||
          !cluster[i].raft().any_space_low()) {
        since_.erase(i);
        continue;
      }
      const raft::RaftNode& raft = cluster[i].raft();
      const node::AppliedReport& applied = cluster[i].node().applied();
      // Commands proposed before the leader learnt of the full disk are still applied.
      const auto [known, is_new] =
          since_.try_emplace(i, Since{raft.term(), raft.log().last().index, UINT64_MAX});
      Since& since = known->second;
      if (!is_new && since.term != raft.term()) {
        since = {raft.term(), raft.log().last().index, UINT64_MAX};
      }
      if (applied.index < since.last) continue;
      since.least = std::min(since.least, applied.history_bytes);
      const uint64_t limit = cluster[i].config.options.disk_reserve_bytes / 8;
      if (applied.history_bytes > std::max(since.least, limit) + kOneCommandBytes)
        checker.violated(name(), fmt::format("{} has {} bytes of history, {} are allowed",
                                             checker.name(i), applied.history_bytes, limit));
    }
  }

 private:
  struct Since {
    raft::Term term;
    raft::Index last;
    uint64_t least = 0;  // smallest history size since then
  };
  std::map<size_t, Since> since_;
};

}  // namespace

std::unique_ptr<Invariant> history_spares_disks() {
  return std::make_unique<HistorySparesDisks>();
}

}  // namespace kvstore::sim
