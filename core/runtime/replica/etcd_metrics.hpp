// The metrics of etcd that have no counterpart among kvstore's own. The host derives the others.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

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
  struct Series {
    plugin::Metric metric;
    uint64_t value = 0;
  };
  // Series with the value 1, by their labels.
  using Labelled = std::map<std::string, plugin::Metric>;

  void show_only(const char* name, const char* help, const std::set<std::string>& labels,
                 Labelled* shown) const;
  void show_members(const Node& node);
  void measure_round_trips(Node& node, uint64_t now_ms);

  const kvs_metrics* table_;
  std::vector<Series> rows_;
  plugin::Metric failed_proposals_, last_compaction_;
  std::optional<uint64_t> compacted_revision_;
  Labelled own_id_, known_peers_;
  std::map<raft::NodeId, plugin::Metric> round_trips_;
  uint64_t next_ping_ms_ = 0;
};

}  // namespace kvstore::node::runtime
