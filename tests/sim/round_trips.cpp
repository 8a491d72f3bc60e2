#include "sim/round_trips.hpp"

namespace kvstore::sim {
namespace {

// Returns true if `to` has taken over within the limit.
bool hand_over(SimCluster* cluster, size_t to, uint64_t limit_us) {
  const std::optional<size_t> from = cluster->leader();
  if (!from) return false;
  cluster->control(*from, "cluster.transfer", R"({"node_id":")" + (*cluster)[to].name() + R"("})");
  return cluster->run_until([&] { return cluster->leader() == to; }, limit_us);
}

// The leader's requests wait for its state.
bool transfer_during_stall(SimCluster* cluster, size_t leader) {
  World& world = cluster->world;
  const size_t other = (leader + 1 + world.below(cluster->size() - 1)) % cluster->size();
  // Short enough for requests to outlast it, and long enough for leases to expire.
  const uint64_t stall_us = world.between(400, 1'400) * kMs;
  (*cluster)[leader].disk_faults.state_stalled_until_us = world.now_us() + stall_us;
  cluster->run_for(world.between(stall_us / 3, stall_us * 4 / 5));
  const bool is_back = hand_over(cluster, other, stall_us) && hand_over(cluster, leader, stall_us);
  cluster->run_for(stall_us / 2);
  return is_back;
}

// The leader's deletes wait for disk space. It never learns of another leader, which would end
// their wait.
bool reelect_on_full_disk(SimCluster* cluster, size_t leader) {
  SimNode& node = (*cluster)[leader];
  // Deletes wait if the earlier ones seem to have used up space.
  node.disk_faults.free_bytes = node.config.options.disk_reserve_bytes - 1;
  cluster->run_for(400 * kMs);
  node.disk_faults.free_bytes = 0;
  for (size_t i = 0; i < cluster->size(); ++i) cluster->isolate(i);
  cluster->run_until([&] { return cluster->leader() != leader; }, 2 * kSecond);
  cluster->network.heal();
  const bool is_back = cluster->wait_for_leader(2 * kSecond) && cluster->leader() == leader;
  cluster->run_for(cluster->world.between(100, 600) * kMs);
  node.disk_faults.free_bytes = DiskFaults().free_bytes;
  return is_back;
}

}  // namespace

void maybe_move_leader_and_back(SimCluster* cluster, Coverage* coverage) {
  const std::optional<size_t> leader = cluster->leader();
  if (!cluster->world.chance(15) || !leader || cluster->size() < 2) return;
  const auto round_trip = cluster->world.chance(65) ? transfer_during_stall : reelect_on_full_disk;
  if (round_trip(cluster, *leader)) coverage->count(Fault::kRoundTrip);
}

}  // namespace kvstore::sim
