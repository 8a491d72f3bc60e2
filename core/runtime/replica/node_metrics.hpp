// Exports the node's metrics.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include <kvstore/abi/host.h>

#include "node/node.hpp"
#include "runtime/engine/engine.hpp"
#include "runtime/peers/peer_metrics.hpp"
#include "runtime/replica/etcd_metrics.hpp"

namespace kvstore::node::runtime {

// Concurrency: raft thread only.
class NodeMetrics {
 public:
  struct Disk {
    uint64_t free_bytes = 0;
    uint64_t log_bytes = 0;
    uint64_t state_bytes = 0;
  };

  // If `metrics` is null, nothing is recorded.  `peers` may be null too.
  NodeMetrics(const kvs_metrics* metrics, PeerMetrics* peers, bool has_etcd_metrics);

  // Updates every series, at most once per kIntervalMs.
  void update(Node& node, Engine& engine, uint64_t now_ms);
  // Sets the disk usage that update() exports.
  void set_disk(const Disk& disk) { disk_ = disk; }

 private:
  static constexpr uint64_t kIntervalMs = 250;
  struct Series {
    plugin::Metric metric;
    uint64_t value = 0;  // at the last update
  };

  void update_peers(const Node& node);

  PeerMetrics* peers_;
  std::vector<Series> series_;  // one per row of the table in node_metrics.cpp
  std::optional<EtcdMetrics> etcd_;
  Disk disk_;
  uint64_t last_ms_ = 0;
};

}  // namespace kvstore::node::runtime
