// An accepted connection. Responds to the handshake and to stream calls, and passes messages to the
// host.
//
// Lifecycle: construct, call run() on a dedicated thread until the connection ends, destroy.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "PeerLink.h"
#include "batch.hpp"
#include "context.hpp"
#include "frame_transport.hpp"

namespace kvstore::transport_thrift {

class Incoming : public wire::PeerLinkNull {
 public:
  // `reloaded` is true if the peer has new certificates since it last connected.
  using OnHandshake = std::function<void(kvs_node_id peer, bool reloaded)>;

  // Takes ownership of `fd`. Calls `on_handshake` when a peer completes a control lane handshake.
  Incoming(Context& context, int fd, OnHandshake on_handshake);

  void run();
  // [any-thread] Makes run() return soon.
  void interrupt() noexcept { transport_->interrupt(); }
  // [any-thread] Returns the peer's id, or 0 until the handshake succeeds.
  kvs_node_id peer() const noexcept { return peer_.load(std::memory_order_acquire); }

  // These handle and validate the peer's calls. They return false if the connection must be closed.
  bool handle_deliver(apache::thrift::protocol::TProtocol& in);
  bool expects(const std::string& call) const;

  // wire::PeerLinkIf
  void hello(wire::Answer& answer, const wire::Handshake& theirs) override;
  void refuse(const int32_t status, const std::string& message) override;
  void streamOpen(wire::Answer& answer, const std::string& header, const int64_t total) override;
  void streamChunk(wire::Answer& answer, const std::string& data) override;
  void streamFinish(wire::Answer& answer) override;
  void streamAbort() override;

 private:
  void serve();
  void accept_tls(uint64_t deadline_ns);
  void accept_handshake(wire::Answer& answer, const wire::Handshake& theirs);
  void open_stream(wire::Answer& answer, const std::string& header, uint64_t total);
  void respond(wire::Answer& answer, kvs_status status, std::string_view failure);
  void end_stream(kvs_status why);

  Context& context_;
  const OnHandshake on_handshake_;
  std::shared_ptr<FrameTransport> transport_;
  std::shared_ptr<Protocol> protocol_;
  const std::string remote_;
  std::atomic<kvs_node_id> peer_{0};
  int32_t kind_ = 0;
  bool ending_ = false;  // close after responding to the current call
  bool streaming_ = false;
  kvs_rx_stream stream_{};
  std::vector<kvs_rx_message> messages_;
};

}  // namespace kvstore::transport_thrift
