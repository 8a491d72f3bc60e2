// Exports the node's metrics.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include <kvstore/abi/host.h>

#include "controller/keyspaces/keyspace_monitor.hpp"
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

  // If `metrics` is null, nothing is recorded.  `peers` and `keyspaces` are null except in
  // `default`.
  NodeMetrics(const kvs_metrics* metrics, PeerMetrics* peers, const KeyspaceMonitor* keyspaces,
              bool has_etcd_metrics);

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

  void update_peers(Node& node);
  void update_keyspaces(const Node& node);
  // Keeps one series for each keyspace in `values`.
  void show(const std::map<std::string, bool>& values, const char* name, const char* help,
            std::map<std::string, plugin::Metric>* series) const;

  const kvs_metrics* table_;
  PeerMetrics* peers_;
  const KeyspaceMonitor* keyspaces_;
  std::map<std::string, plugin::Metric> unavailable_, without_backup_;  // by keyspace
  std::vector<Series> series_;  // one per row of the table in node_metrics.cpp
  std::optional<EtcdMetrics> etcd_;
  Disk disk_;
  uint64_t last_ms_ = 0;
};

}  // namespace kvstore::node::runtime
