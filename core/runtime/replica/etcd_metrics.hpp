// The metrics of etcd that have no counterpart among kvstore's own. The host derives the others.
#pragma once

#include <cstdint>
#include <map>

#include "node/node.hpp"
#include "plugin/metric.hpp"
#include "runtime/engine/engine.hpp"

namespace kvstore::node::runtime {

// Concurrency: raft thread only.
class EtcdMetrics {
 public:
  explicit EtcdMetrics(const kvs_metrics* table);

  void update(Node& node, Engine& engine, uint64_t now_ms);

 private:
  void measure_round_trips(Node& node, uint64_t now_ms);

  const kvs_metrics* table_;
  plugin::Metric size_, size_in_use_, quota_, failed_proposals_;
  std::map<raft::NodeId, plugin::Metric> round_trips_;
  uint64_t next_ping_ms_ = 0;
};

}  // namespace kvstore::node::runtime
