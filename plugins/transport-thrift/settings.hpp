// The transport's settings, validated once by open().
#pragma once

#include <cstdint>

#include <kvstore/abi/transport.h>

#include "socket.hpp"

namespace kvstore::transport_thrift {

inline constexpr uint32_t kHandshakeBytesMax = 4096;
inline constexpr uint32_t kStreamHeaderBytesMax = 4096;
inline constexpr uint32_t kBatchBytesLimit = 4 << 20;     // the schema's maximum of batch_bytes_max
inline constexpr uint64_t kMessageBytesLimit = 1u << 30;  // largest message_bytes_max of the host
inline constexpr uint32_t kChunkBytesMin =
    (1 << 20) + (64 << 10);  // a chunk of this size is always accepted

extern const char kConfigSchema[];

struct Settings {
  Address listen;
  uint64_t lane_queue_bytes_max = 0;
  uint64_t message_bytes_max = 0;

  uint32_t batch_bytes_max = 0;
  uint32_t connect_timeout_ms = 0;
  uint32_t handshake_timeout_ms = 0;
  uint32_t dead_peer_timeout_ms = 0;
  uint32_t backoff_min_ms = 0;
  uint32_t backoff_max_ms = 0;
  uint32_t stream_idle_timeout_ms = 0;
  // The default allows for 64 members with three connections each, and for dead connections that
  // briefly coexist with their replacements.
  uint32_t incoming_connections_max = 0;
  uint32_t incoming_streams_max = 0;
  uint32_t peers_max = 0;  // members, plus recently replaced ones

  // Throws sdk::Error(KVS_E_INVALID) naming the option.
  static Settings read(const kvs_transport_options& options);

  // The largest chunk of a stream, and the largest frame that any node of the cluster may send.
  uint64_t chunk_bytes_max() const;
  uint32_t frame_bytes_max() const;
};

}  // namespace kvstore::transport_thrift
