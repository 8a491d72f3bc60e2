// Encodes and decodes the `deliver` call of peer_link.thrift without the copies that the generated
// code makes. Message parts are written directly to the outgoing frame, and received messages are
// slices of the incoming frame. A test verifies that the encoding matches the generated code.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include <kvstore/abi/transport.h>

#include <thrift/protocol/TBinaryProtocol.h>

#include "frame_transport.hpp"

namespace kvstore::transport_thrift {

using Protocol = apache::thrift::protocol::TBinaryProtocolT<FrameTransport>;

inline constexpr uint32_t kBatchMessagesMax = 4096;
inline constexpr uint32_t kMessagePrefixBytes = 4;

struct QueuedMessage {
  kvs_tx_message message;
  uint32_t bytes;  // total size of all parts
};

// Writes one deliver call with these messages (1..kBatchMessagesMax) to the transport's buffer. The
// caller flushes it. Throws only if the buffer must grow and cannot.
void write_deliver(Protocol& out, FrameTransport& transport,
                   std::span<const QueuedMessage> messages);

// Reads the arguments of a deliver call whose name has already been read. Fills `out` with messages
// whose payloads hold references to the frame. Throws TException, without taking any references, if
// the call is malformed or a message exceeds `message_bytes_max`.
void read_deliver(apache::thrift::protocol::TProtocol& in, FrameTransport& transport,
                  kvs_node_id from, uint32_t lane, uint64_t message_bytes_max,
                  std::vector<kvs_rx_message>* out);

}  // namespace kvstore::transport_thrift
