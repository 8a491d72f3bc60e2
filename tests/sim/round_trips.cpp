#include "sim/round_trips.hpp"

#include <functional>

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

// Deletes wait if the earlier ones seem to have used up space.
void fill_disk(SimCluster* cluster, SimNode* node) {
  node->disk_faults.free_bytes = node->config.options.disk_reserve_bytes - 1;
  cluster->run_for(400 * kMs);
  node->disk_faults.free_bytes = 0;
}

// Returns true if the same node wins the next term.  With `is_favoured`, the others reach only it.
bool reelect(SimCluster* cluster, size_t leader, bool is_favoured = false) {
  for (size_t i = 0; i < cluster->size(); ++i) cluster->isolate(i);
  cluster->run_until([&] { return cluster->leader() != leader; }, 2 * kSecond);
  cluster->network.heal();
  for (size_t a = 0; is_favoured && a < cluster->size(); ++a) {
    for (size_t b = 0; b < a; ++b) {
      if (a != leader && b != leader)
        cluster->network.cut((*cluster)[a].address(), (*cluster)[b].address());
    }
  }
  return cluster->wait_for_leader(2 * kSecond) && cluster->leader() == leader;
}

// The leader's deletes wait for disk space. It never learns of another leader, which would end
// their wait.
bool reelect_on_full_disk(SimCluster* cluster, size_t leader) {
  SimNode& node = (*cluster)[leader];
  fill_disk(cluster, &node);
  const bool is_back = reelect(cluster, leader);
  cluster->run_for(cluster->world.between(100, 600) * kMs);
  node.disk_faults.free_bytes = DiskFaults().free_bytes;
  return is_back;
}

// Returns the leader, if it has a peer, once the feature level has risen.
std::optional<size_t> settled_leader(SimCluster* cluster) {
  cluster->run_for(200 * kMs);
  return cluster->size() < 2 ? std::nullopt : cluster->leader();
}

Code call_on(SimCluster* cluster, uint64_t wait_us, size_t node, const char* verb,
             const char* json) {
  return (*cluster)[node].running() ? cluster->wait(cluster->control(node, verb, json), wait_us)
                                    : Code::kUnreachable;
}

}  // namespace

void maybe_move_leader_and_back(SimCluster* cluster, Coverage* coverage) {
  const std::optional<size_t> leader = cluster->leader();
  if (!cluster->world.chance(15) || !leader || cluster->size() < 2) return;
  const auto round_trip = cluster->world.chance(65) ? transfer_during_stall : reelect_on_full_disk;
  if (round_trip(cluster, *leader)) coverage->count(Fault::kRoundTrip);
}

void renew_overdue_lease(SimCluster* cluster, Checker* checker) {
  constexpr const char* kGrant = R"({"id":999999,"ttl_ms":1000})";
  constexpr const char* kLease = R"({"id":999999})";
  const std::optional<size_t> leader = settled_leader(cluster);
  if (!leader) return;
  SimNode& node = (*cluster)[*leader];
  const auto call = std::bind_front(call_on, cluster, 300 * kMs, *leader);
  if (call("lease.grant", kGrant) != Code::kOk) return;
  call("lease.grant", R"({"ttl_ms":200})");  // its expiry is the earlier delete
  fill_disk(cluster, &node);
  cluster->run_for(800 * kMs);
  const bool is_renewed = reelect(cluster, *leader, /*is_favoured=*/true) &&
                          call("lease.keepalive", kLease) == Code::kOk;
  node.disk_faults.free_bytes = DiskFaults().free_bytes;
  cluster->network.heal();
  cluster->run_for(300 * kMs);
  if (is_renewed && call("lease.keepalive", kLease) == Code::kNotFound)
    checker->violated("leases live", "an expiry of an earlier term has ended a renewed lease");
}

void renew_without_checkpoints(SimCluster* cluster, Checker* checker) {
  constexpr const char* kLease = R"({"id":999998})";
  const std::optional<size_t> leader = settled_leader(cluster);
  if (!leader) return;
  const size_t other = (*leader + 1) % cluster->size();
  const auto call = std::bind_front(call_on, cluster, 100 * kMs);
  if (call(*leader, "lease.grant", R"({"id":999998,"ttl_ms":2000})") != Code::kOk) return;
  cluster->run_for(1'500 * kMs);
  if (!hand_over(cluster, other, 100 * kMs) || call(other, "lease.keepalive", kLease) != Code::kOk)
    return;
  hand_over(cluster, *leader, 100 * kMs);
  cluster->run_for(1'000 * kMs);
  if (call(*leader, "lease.keepalive", kLease) == Code::kNotFound)
    checker->violated("leases live", "a checkpoint has outlasted a later renewal");
}

}  // namespace kvstore::sim
