// What all replicas of a process share.  The server owns it, and lends it to each.
#pragma once

#include <chrono>
#include <memory>

#include "kv/records/version_hints.hpp"
#include "plugin/metric.hpp"
#include "plugin/transport.hpp"
#include "runtime/auth/gate_resources.hpp"
#include "runtime/clock.hpp"
#include "runtime/disk/copy_space.hpp"
#include "runtime/options.hpp"
#include "runtime/replica/snapshot_streams.hpp"
#include "runtime/thread_pool.hpp"

namespace kvstore::node::runtime {

// Concurrency: each member may be used on any thread.
struct Services {
  explicit Services(const ReplicaOptions& defaults)
      : budgets(defaults.limits),
        space(defaults.node.disk_reserve_bytes),
        damage_time(defaults.metrics, KVS_METRIC_GAUGE, "kvstore_damage_timestamp_seconds",
                    "Time at which this node last found damage; 0: never.", "") {}

  void show_damage_time(uint64_t wall_ms) {
    damage_time.set_seconds(std::chrono::milliseconds(wall_ms));
  }

  SystemClock clock;
  EngineBudgets budgets;
  kv::VersionHints version_hints;
  GateResources gate_resources{&clock};
  ThreadPool pool;
  const std::shared_ptr<SnapshotSlots> snapshot_slots = std::make_shared<SnapshotSlots>();
  CopySpace space;
  plugin::Metric damage_time;
  plugin::Transport transport;
};

}  // namespace kvstore::node::runtime
