// Per-peer traffic metrics, independent of the transport.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include <kvstore/abi/host.h>

#include "node/ports.hpp"

namespace kvstore::node::runtime {

// Series have the label {peer="<id>"}; kvstore_peer_info{peer,node_id} maps ids to names. Only the
// first kPeersMax peers of a process are tracked, which is more than a cluster is expected to see.
// [any-thread]
class PeerMetrics {
 public:
  // If `metrics` is null, nothing is recorded.
  explicit PeerMetrics(const kvs_metrics* metrics) : metrics_(metrics) {}

  // Counts the messages that the transport accepted and rejected.
  void on_sent(raft::NodeId peer, Lane lane, uint64_t messages, uint64_t bytes, uint64_t refused);
  void on_received(raft::NodeId peer, uint64_t bytes);
  void set_connected(raft::NodeId peer, bool connected);
  void set_name(raft::NodeId peer, const std::string& name);
  // Removes the gauges of named peers that are no longer members.
  void keep_only(const std::vector<MemberInfo>& members);
  // Sets the peer's replication progress. All zero unless this node is the leader.
  void set_progress(raft::NodeId peer, uint64_t match_index, uint64_t lag_entries, bool active);

 private:
  static constexpr size_t kPeersMax = 64;
  static constexpr size_t kLanes = 3;
  struct Series {
    std::array<uint64_t, kLanes> sent_messages{}, sent_bytes{}, refused_messages{};
    uint64_t received_messages = 0, received_bytes = 0, connected = 0;
    uint64_t match_index = 0, lag_entries = 0, active = 0;
    uint64_t info = 0;
    bool named = false;
    bool removed = false;
  };
  Series* of(raft::NodeId peer);
  uint64_t make(uint32_t kind, const char* name, const char* help, const std::string& labels);
  void add(uint64_t handle, uint64_t value);
  void set(uint64_t handle, uint64_t value);

  const kvs_metrics* metrics_;
  std::mutex mutex_;  // guards the map; a Series is never removed
  std::map<raft::NodeId, std::unique_ptr<Series>> peers_;
};

}  // namespace kvstore::node::runtime
