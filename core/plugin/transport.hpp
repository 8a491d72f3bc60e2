// C++ wrapper for kvstore.transport/1: messages and bulk streams between nodes.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include <kvstore/abi/transport.h>

#include "base/bytes.hpp"
#include "base/status.hpp"
#include "plugin/options.hpp"

namespace kvstore::plugin {

// One received message; the payload keeps the transport's buffer alive.
struct RxMessage {
  kvs_node_id from = 0;
  uint32_t lane = 0;
  uint32_t flags = 0;
  SharedBytes payload;
};

// One message to send, as parts that are concatenated on the wire. Nothing is copied: an accepted
// message keeps its parts alive until the transport is done with it.
using TxMessage = std::vector<SharedBytes>;

// Receives one incoming bulk stream on the transport's thread. write() may block to apply
// back-pressure. Exactly one of finish() and abort() is called before the object is destroyed. The
// result of finish() goes to the sender.
class RxStream {
 public:
  virtual ~RxStream() = default;
  virtual Status write(Bytes chunk) = 0;
  virtual Status finish() = 0;
  virtual void abort(Code why) = 0;
};

// Transport callbacks. They run concurrently on the plugin's threads, between start() and stop().
// They must return quickly.  Only process_messages() may call back into the transport.
class TransportEvents {
 public:
  virtual ~TransportEvents() = default;
  // The messages may be moved from.
  virtual void on_messages(std::span<RxMessage> messages) = 0;
  // The same on a thread that the plugin lends to the host.
  virtual void process_messages(std::span<RxMessage> messages) { on_messages(messages); }
  // The event's slices are borrowed.
  virtual void on_peer(const kvs_peer_event& event) = 0;
  // Validates a handshake. For an incoming connection, returns the id under which its messages are
  // reported. For a dialled connection, must return handshake.dialed. An error closes the
  // connection, and its message is sent to the other side.
  virtual Result<kvs_node_id> on_handshake(const kvs_handshake& handshake) = 0;
  // Returns a receiver for an incoming stream, or an error to reject it.
  virtual Result<std::unique_ptr<RxStream>> on_stream(const kvs_stream_info& info) = 0;
};

struct TransportOptions {
  std::string handshake;  // our handshake; opaque to the plugin, <= 4 KiB
  std::string listen_address;
  std::string config_json;
  uint64_t lane_queue_bytes_max = 0;
  uint64_t message_bytes_max = 0;
};

struct TransportHandle;

// An outgoing bulk stream, used by one thread. The destructor aborts it. It must end before the
// transport is closed.
class TxStream {
 public:
  // Blocks up to `timeout_ms` while the receiver is slow.
  Status write(Bytes chunk, uint32_t timeout_ms);
  // Returns OK only if the other host accepted the whole stream. Ends the stream, even on failure.
  Status finish(uint32_t timeout_ms);
  // Idempotent; nothing happens after finish().
  void abort() { stream_.reset(); }

 private:
  friend class Transport;
  struct Abort {
    void operator()(kvs_tx_stream* stream) const;
    TransportHandle* transport;
  };
  TxStream(TransportHandle* transport, kvs_tx_stream* stream);
  TransportHandle* transport_;
  std::unique_ptr<kvs_tx_stream, Abort> stream_;
};

// Owns one transport instance of a plugin.
//
// Lifecycle: open() does not bind; start() listens. stop() joins the plugin's threads and may be
// called while events are in flight. close() and the destructor call stop() if necessary.
// Concurrency: open, start, stop and close on the main thread; everything else on any thread.
// send() never blocks and never calls back.
class Transport {
 public:
  // `events` must outlive the transport.
  static Result<Transport> open(const kvs_transport_api* table, const kvs_host* host,
                                const TransportOptions& options, TransportEvents* events,
                                const InstanceOptions& instance);

  bool is_open() const { return handle_ != nullptr; }
  Status start();
  void stop();
  void close();

  // Sets the handshake for future connections.
  Status set_handshake(Bytes handshake);
  // Returns the actual address after start(). Useful if the configured port was 0.
  Result<std::string> bound_address() const;
  // Returns statistics per peer and lane as a JSON object.
  Result<std::string> stats() const;

  // Adds or updates a peer; idempotent; a new address reconnects.
  Status peer_set(kvs_node_id id, Bytes address);
  // Removes a peer and drops its queues. Idempotent.
  Status peer_remove(kvs_node_id id);

  // Queues a prefix of `messages` and stores its length in *accepted. Returns OK if all were
  // accepted. Otherwise returns kBusy (a WRITABLE event follows), kUnreachable, kInvalid (too
  // large) or kClosed.
  Status send(kvs_node_id to, uint32_t lane, std::vector<TxMessage> messages, uint32_t* accepted);

  // Opens a stream. `total_bytes` is 0 if unknown. `header` is opaque, at most 4 KiB, and passed to
  // on_stream() of the other host.
  Result<TxStream> stream_open(kvs_node_id to, Bytes header, uint64_t total_bytes,
                               uint32_t timeout_ms);

 private:
  struct Close {
    void operator()(TransportHandle* handle) const;
  };
  std::unique_ptr<TransportHandle, Close> handle_;
};

}  // namespace kvstore::plugin
