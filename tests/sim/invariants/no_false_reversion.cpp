// A leader concludes that a peer lost acknowledged entries only if an old copy of its disk was put
// back.
#include <fmt/format.h>

#include "sim/invariants.hpp"

namespace kvstore::sim {
namespace {

class NoFalseReversion final : public Invariant {
 public:
  const char* name() const override { return "no false reversion"; }

  void on_change(Checker& checker, size_t node, const ObservedState&,
                 const ObservedState& now) override {
    if (!now.running || now.role != raft::Role::kLeader) return;
    for (const raft::PeerStatus& peer : checker.cluster()[node].raft().peers()) {
      if (!peer.reverted || checker.ledger().lost_disks.count(peer.id) != 0) continue;
      checker.violated(
          name(), fmt::format("{} takes {:016x} for reverted", checker.name(node), peer.id.value));
    }
  }
};

}  // namespace

std::unique_ptr<Invariant> no_false_reversion() {
  return std::make_unique<NoFalseReversion>();
}

}  // namespace kvstore::sim
