// Per-peer traffic metrics, independent of the transport.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include <kvstore/abi/host.h>

#include "node/ports.hpp"
#include "plugin/metric.hpp"

namespace kvstore::node::runtime {

// Series have the label {peer="<id>"}; kvstore_peer_info{peer,node_id} maps ids to names. Only
// members of the cluster have series, so unknown peers cannot create any. [any-thread]
class PeerMetrics {
 public:
  struct Peer {
    std::string name;
    // Replication progress. All zero unless this node is the leader.
    uint64_t match_index = 0;
    uint64_t lag_entries = 0;
    bool active = false;
  };

  // If `metrics` is null, nothing is recorded.
  explicit PeerMetrics(const kvs_metrics* metrics) : metrics_(metrics) {}

  // Counts the messages that the transport accepted and rejected.
  void on_sent(raft::NodeId peer, Lane lane, uint64_t messages, uint64_t bytes, uint64_t refused);
  void on_received(raft::NodeId peer, uint64_t bytes);
  void set_connected(raft::NodeId peer, bool connected);
  // Exports the other members of the cluster, and removes the series of former members.
  void update(const std::map<raft::NodeId, Peer>& peers);

 private:
  static constexpr std::array kLaneNames = {"control", "log", "client"};
  struct Series {
    Series(const kvs_metrics* metrics, raft::NodeId peer, const std::string& node_name);
    ~Series();
    std::vector<plugin::Metric> all() const;

    std::array<plugin::Metric, kLaneNames.size()> sent_messages, sent_bytes, refused_messages;
    plugin::Metric received_messages, received_bytes;
    plugin::Metric info, connected, match_index, lag_entries, active;
  };

  const kvs_metrics* const metrics_;
  std::mutex mutex_;  // guards the fields below
  std::map<raft::NodeId, Series> series_;
  std::set<raft::NodeId> connected_;  // a peer connects before it becomes a member
};

}  // namespace kvstore::node::runtime
