#include "settings.hpp"

#include <algorithm>

#include <kvstore/sdk/options.hpp>

namespace kvstore::transport_thrift {

namespace {
constexpr uint32_t kFrameOverhead = 256;
}  // namespace

const char kConfigSchema[] = R"({
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "batch_bytes_max": {"type": "integer", "minimum": 4096, "maximum": 4194304, "default": 1048576,
      "description": "Approximate maximum size of a frame of batched messages."},
    "connect_timeout_ms": {"type": "integer", "minimum": 10, "maximum": 60000, "default": 1000,
      "description": "Time allowed to connect to each resolved address."},
    "handshake_timeout_ms": {"type": "integer", "minimum": 10, "maximum": 60000, "default": 2000,
      "description": "Time allowed for the handshake before the connection is closed."},
    "dead_peer_timeout_ms": {"type": "integer", "minimum": 1000, "maximum": 600000, "default": 5000,
      "description": "A peer that acknowledges nothing for this long is disconnected."},
    "backoff_min_ms": {"type": "integer", "minimum": 1, "maximum": 60000, "default": 50,
      "description": "First delay between connection attempts. It doubles each time, with jitter."},
    "backoff_max_ms": {"type": "integer", "minimum": 1, "maximum": 60000, "default": 1000,
      "description": "Longest delay between connection attempts."},
    "stream_idle_timeout_ms": {"type": "integer", "minimum": 100, "maximum": 3600000,
      "default": 60000,
      "description": "An incoming stream that is idle for this long is aborted."},
    "incoming_connections_max": {"type": "integer", "minimum": 4, "maximum": 4096, "default": 512,
      "x-descriptors": 1,
      "description": "Each peer uses three connections, and each stream one. Unknown peers also count. The default is enough for 64 members."},
    "incoming_streams_max": {"type": "integer", "minimum": 1, "maximum": 64, "default": 4,
      "description": "Maximum number of incoming streams. Further ones are rejected with BUSY."},
    "peers_max": {"type": "integer", "minimum": 1, "maximum": 256, "default": 128,
      "description": "Maximum number of peers."}
  }
})";

Settings Settings::read(const kvs_transport_options& options) {
  Settings s;
  sdk::check_flags(options.flags, 0, "open");
  s.listen = parse_address(sdk::view(options.listen_address));
  s.lane_queue_bytes_max = options.lane_queue_bytes_max;
  s.message_bytes_max = options.message_bytes_max;
  if (s.lane_queue_bytes_max == 0)
    throw sdk::Error(KVS_E_INVALID, "lane_queue_bytes_max must not be 0");
  if (s.message_bytes_max == 0 || s.message_bytes_max > kMessageBytesLimit) {
    throw sdk::Error(KVS_E_INVALID, "message_bytes_max must be 1.." +
                                        std::to_string(kMessageBytesLimit) + ", got " +
                                        std::to_string(s.message_bytes_max));
  }
  sdk::Options o(options.config_json, kConfigSchema);
  const auto read = [&o](const char* key) { return static_cast<uint32_t>(o.number(key)); };
  s.batch_bytes_max = read("batch_bytes_max");
  s.connect_timeout_ms = read("connect_timeout_ms");
  s.handshake_timeout_ms = read("handshake_timeout_ms");
  s.dead_peer_timeout_ms = read("dead_peer_timeout_ms");
  s.backoff_min_ms = read("backoff_min_ms");
  s.backoff_max_ms = read("backoff_max_ms");
  s.stream_idle_timeout_ms = read("stream_idle_timeout_ms");
  s.incoming_connections_max = read("incoming_connections_max");
  s.incoming_streams_max = read("incoming_streams_max");
  s.peers_max = read("peers_max");
  o.reject_unknown();
  if (s.backoff_min_ms > s.backoff_max_ms) {
    throw sdk::Error(KVS_E_INVALID, "/backoff_min_ms: must not exceed backoff_max_ms");
  }
  return s;
}

uint64_t Settings::chunk_bytes_max() const {
  return std::max<uint64_t>(message_bytes_max, kChunkBytesMin);
}

uint32_t Settings::frame_bytes_max() const {
  return static_cast<uint32_t>(std::max<uint64_t>(chunk_bytes_max(), kBatchBytesLimit)) +
         kFrameOverhead;
}

}  // namespace kvstore::transport_thrift
