#include "runtime/peers/peer_metrics.hpp"

#include <kvstore/sdk/text/metric_label.hpp>

#include <fmt/format.h>

namespace kvstore::node::runtime {

PeerMetrics::Series::Series(const kvs_metrics* metrics, raft::NodeId peer,
                            const std::string& node_name) {
  using plugin::Metric;
  const std::string labels = fmt::format(R"(peer="{:016x}")", peer.value);
  for (size_t lane = 0; lane < kLaneNames.size(); ++lane) {
    const std::string with_lane = fmt::format(R"({},lane="{}")", labels, kLaneNames[lane]);
    sent_messages[lane] = Metric(metrics, KVS_METRIC_COUNTER, "kvstore_peer_sent_messages_total",
                                 "Messages handed to the transport for the peer.", with_lane);
    sent_bytes[lane] = Metric(metrics, KVS_METRIC_COUNTER, "kvstore_peer_sent_bytes_total",
                              "Bytes handed to the transport for the peer.", with_lane);
    refused_messages[lane] =
        Metric(metrics, KVS_METRIC_COUNTER, "kvstore_peer_refused_messages_total",
               "Messages that the transport rejected: not connected, or queue full.", with_lane);
  }
  received_messages = Metric(metrics, KVS_METRIC_COUNTER, "kvstore_peer_received_messages_total",
                             "Messages received from the peer.", labels);
  received_bytes = Metric(metrics, KVS_METRIC_COUNTER, "kvstore_peer_received_bytes_total",
                          "Bytes received from the peer.", labels);
  connected = Metric(metrics, KVS_METRIC_GAUGE, "kvstore_peer_connected",
                     "1 while this node is connected to the peer.", labels);
  match_index = Metric(metrics, KVS_METRIC_GAUGE, "kvstore_peer_match_index",
                       "Leader: newest log index that the peer has on its disk.", labels);
  lag_entries = Metric(metrics, KVS_METRIC_GAUGE, "kvstore_peer_lag_entries",
                       "Leader: log entries that the peer does not have yet.", labels);
  active =
      Metric(metrics, KVS_METRIC_GAUGE, "kvstore_peer_active",
             "Leader: 1 if the peer is responding and has not lost acknowledged entries.", labels);
  info = Metric(metrics, KVS_METRIC_GAUGE, "kvstore_peer_info",
                "Maps a peer id to its node_id; always 1.",
                labels + "," + sdk::metric_label("node_id", node_name));
  // The series are hidden if the peer was a member before: a removal can be rolled back.
  for (const Metric& metric : all()) metric.set(0);
  info.set(1);
}

PeerMetrics::Series::~Series() {
  for (const plugin::Metric& metric : all()) metric.hide();
}

std::vector<plugin::Metric> PeerMetrics::Series::all() const {
  std::vector metrics{received_messages, received_bytes, info,  connected,
                      match_index,       lag_entries,    active};
  for (const auto& lanes : {sent_messages, sent_bytes, refused_messages}) {
    metrics.insert(metrics.end(), lanes.begin(), lanes.end());
  }
  return metrics;
}

void PeerMetrics::on_sent(raft::NodeId peer, Lane lane, uint64_t messages, uint64_t bytes,
                          uint64_t refused) {
  std::lock_guard lock(mutex_);
  const auto found = series_.find(peer);
  if (found == series_.end()) return;
  const auto i = static_cast<size_t>(lane);
  found->second.sent_messages[i].add(messages);
  found->second.sent_bytes[i].add(bytes);
  found->second.refused_messages[i].add(refused);
}

void PeerMetrics::on_received(raft::NodeId peer, uint64_t bytes) {
  std::lock_guard lock(mutex_);
  const auto found = series_.find(peer);
  if (found == series_.end()) return;
  found->second.received_messages.add(1);
  found->second.received_bytes.add(bytes);
}

void PeerMetrics::set_connected(raft::NodeId peer, bool connected) {
  std::lock_guard lock(mutex_);
  if (connected) {
    connected_.insert(peer);
  } else {
    connected_.erase(peer);
  }
}

void PeerMetrics::update(const std::map<raft::NodeId, Peer>& peers) {
  std::lock_guard lock(mutex_);
  std::erase_if(series_, [&](const auto& entry) { return !peers.contains(entry.first); });
  for (const auto& [id, peer] : peers) {
    const Series& series = series_.try_emplace(id, metrics_, id, peer.name).first->second;
    series.connected.set(connected_.contains(id));
    series.match_index.set(peer.match_index);
    series.lag_entries.set(peer.lag_entries);
    series.active.set(peer.active);
  }
}

}  // namespace kvstore::node::runtime
