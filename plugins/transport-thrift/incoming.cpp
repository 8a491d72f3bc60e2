#include "incoming.hpp"

#include <utility>

#include <sys/socket.h>

#include "node_text.hpp"

namespace kvstore::transport_thrift {

namespace {

using apache::thrift::protocol::TProtocol;

constexpr uint32_t kHandshakeFrameMax = 16 << 10;  // limits allocations before the handshake

// Extends the generated dispatcher to enforce the order of calls and to read `deliver` without
// copies.
class Dispatcher : public wire::PeerLinkProcessor {
 public:
  // The connection outlives its dispatcher.
  explicit Dispatcher(Incoming& connection)
      : wire::PeerLinkProcessor({std::shared_ptr<void>(), &connection}), connection_(connection) {}

 protected:
  bool dispatchCall(TProtocol* in, TProtocol* out, const std::string& name, int32_t seqid,
                    void* context) override {
    if (!connection_.expects(name)) return false;
    if (name == "deliver") return connection_.handle_deliver(*in);
    return wire::PeerLinkProcessor::dispatchCall(in, out, name, seqid, context);
  }

 private:
  Incoming& connection_;
};

}  // namespace

Incoming::Incoming(Context& context, int fd, OnHandshake on_handshake)
    : context_(context),
      on_handshake_(std::move(on_handshake)),
      transport_(std::make_shared<FrameTransport>(fd, context.host, kHandshakeFrameMax)),
      protocol_(std::make_shared<Protocol>(transport_, kHandshakeFrameMax, kHandshakeFrameMax, true,
                                           true)),
      remote_(remote_text(fd)) {
  tune(fd, context.settings.dead_peer_timeout_ms);
}

void Incoming::run() {
  try {
    serve();
  } catch (const std::exception& e) {
    if (!transport_->interrupted()) {
      context_.counters.connections_closed++;
      context_.complain("connection from " + remote_ + " closed", e.what());
    }
  }
  end_stream(transport_->interrupted() ? KVS_E_CLOSED : KVS_E_UNREACHABLE);
  ::shutdown(transport_->fd(), SHUT_RDWR);
}

void Incoming::serve() {
  Dispatcher dispatcher(*this);
  const uint64_t handshake_deadline = context_.deadline_in(context_.settings.handshake_timeout_ms);
  if (context_.tls.mode() != KVS_TLS_OFF) accept_tls(handshake_deadline);
  while (!ending_) {
    bool unidentified = peer() == 0;
    bool stream = !unidentified && kind_ == kStreamKind;
    transport_->set_deadline(unidentified ? handshake_deadline
                             : stream
                                 ? context_.deadline_in(context_.settings.stream_idle_timeout_ms)
                                 : 0);
    if (!transport_->next_frame()) return;
    if (!unidentified) transport_->set_deadline(0);  // host callbacks have no time limit
    if (!dispatcher.process(protocol_, protocol_, nullptr)) {
      throw sdk::Error(KVS_E_INVALID, "unexpected call");
    }
  }
}

// Performs the TLS handshake if the other side begins one. A plain connection continues even if TLS
// is required, so that the response to its handshake can name the remedy.
void Incoming::accept_tls(uint64_t deadline_ns) {
  if (!begins_with_tls(transport_->fd(), context_.host, deadline_ns)) return;
  transport_->set_deadline(deadline_ns);
  try {
    transport_->start_tls(context_.tls.accept(transport_->fd()));
  } catch (const sdk::Error& why) {
    ending_ = true;
    if (transport_->interrupted()) return;
    context_.counters.handshakes_refused++;
    context_.complain("TLS handshake from " + remote_ + " failed", why.what());
    transport_->finish();  // lets the other side read the alert
  }
}

// The handshake must come first. After it, lanes and streams each allow their own calls.
bool Incoming::expects(const std::string& call) const {
  if (peer() == 0) return call == "hello";
  if (call == "refuse") return true;
  if (kind_ != kStreamKind) return call == "deliver";
  return call == "streamOpen" ? !streaming_ : streaming_ && call.starts_with("stream");
}

bool Incoming::handle_deliver(TProtocol& in) {
  read_deliver(in, *transport_, peer(), static_cast<uint32_t>(kind_),
               context_.settings.message_bytes_max, &messages_);
  uint64_t bytes = 0;
  for (const kvs_rx_message& m : messages_) bytes += m.payload.len;
  context_.counters.frames_received++;
  context_.counters.messages_received += messages_.size();
  context_.counters.bytes_received += bytes;
  const kvs_transport_events& events = context_.events;
  const auto deliver =
      KVS_HAS(&events, process_messages) ? events.process_messages : events.on_messages;
  deliver(events.ctx, messages_.data(), static_cast<uint32_t>(messages_.size()));
  transport_->readEnd();
  return true;
}

// A failed call ends the connection.
void Incoming::respond(wire::Answer& answer, kvs_status status, std::string_view failure) {
  answer.status = status;
  if (status == KVS_OK) return;
  answer.message = failure;
  ending_ = true;
}

void Incoming::hello(wire::Answer& answer, const wire::Handshake& theirs) {
  try {
    accept_handshake(answer, theirs);
  } catch (const sdk::Error& why) {
    context_.counters.handshakes_refused++;
    context_.complain("handshake from " + remote_ + " refused", why.what());
    respond(answer, why.code(), why.what());
  }
}

void Incoming::accept_handshake(wire::Answer& answer, const wire::Handshake& theirs) {
  if (theirs.protocol != kProtocolVersion) {
    throw Refused(KVS_E_INCOMPATIBLE,
                  "the connecting node uses version " + std::to_string(theirs.protocol) +
                      " of the Thrift peer protocol, but the accepting node uses version " +
                      std::to_string(kProtocolVersion));
  }
  if (theirs.kind != kStreamKind && (theirs.kind < 0 || theirs.kind >= KVS_LANE_COUNT)) {
    throw Refused(KVS_E_INVALID, "invalid lane " + std::to_string(theirs.kind));
  }
  // Two nodes that both have TLS must not stay plain because of one broken connection.
  if (theirs.after_tls && context_.tls.mode() != KVS_TLS_OFF) {
    throw Refused(KVS_E_BUSY, "both nodes have TLS: the next attempt will use it");
  }
  kvs_node_id peer =
      context_.validate_handshake(true, 0, theirs.handshake, remote_, transport_->principal());
  kind_ = theirs.kind;
  peer_.store(peer, std::memory_order_release);
  answer.status = KVS_OK;
  answer.handshake = context_.handshake();
  uint32_t frame_bytes_max = context_.settings.frame_bytes_max();
  transport_->set_frame_bytes_max(frame_bytes_max);
  protocol_->setStringSizeLimit(static_cast<int32_t>(frame_bytes_max));
  if (kind_ == KVS_LANE_CONTROL) on_handshake_(peer, theirs.reloaded);
}

void Incoming::refuse(const int32_t status, const std::string& message) {
  context_.complain("node " + node_text(peer()) + " at " + remote_ + " refused our handshake",
                    message.substr(0, 200) + " (status " + std::to_string(status) + ")");
  ending_ = true;
}

void Incoming::streamOpen(wire::Answer& answer, const std::string& header, const int64_t total) {
  if (header.size() > kStreamHeaderBytesMax) {
    return respond(answer, KVS_E_INVALID, "the stream's header is larger than 4 KiB");
  }
  uint32_t others = context_.incoming_streams.fetch_add(1);
  if (others >= context_.settings.incoming_streams_max) {
    context_.incoming_streams.fetch_sub(1);
    return respond(answer, KVS_E_BUSY,
                   "the node is already receiving " + std::to_string(others) +
                       " streams (incoming_streams_max)");
  }
  open_stream(answer, header, static_cast<uint64_t>(total));
  if (!streaming_) context_.incoming_streams.fetch_sub(1);
}

void Incoming::open_stream(wire::Answer& answer, const std::string& header, uint64_t total) {
  kvs_stream_info info{};
  info.struct_size = sizeof info;
  info.from = peer();
  info.total_bytes = total;
  info.header = sdk::slice(header);
  kvs_status status = context_.events.on_stream(context_.events.ctx, &info, &stream_);
  streaming_ = status == KVS_OK;
  respond(answer, status, "refused by the host");
}

void Incoming::streamChunk(wire::Answer& answer, const std::string& data) {
  kvs_slice chunk = sdk::slice(data);
  kvs_status status = stream_.write(stream_.ctx, &chunk);
  context_.counters.bytes_received += data.size();
  respond(answer, status, "the host failed to write a chunk");
  if (status != KVS_OK) end_stream(status);
}

void Incoming::streamFinish(wire::Answer& answer) {
  kvs_status status = stream_.finish(stream_.ctx);
  streaming_ = false;
  ending_ = true;
  context_.incoming_streams.fetch_sub(1);
  respond(answer, status, "the host failed to finish the stream");
}

void Incoming::streamAbort() {
  end_stream(KVS_E_CANCELLED);
  ending_ = true;
}

void Incoming::end_stream(kvs_status why) {
  if (!streaming_) return;
  streaming_ = false;
  stream_.abort(stream_.ctx, why);
  context_.incoming_streams.fetch_sub(1);
}

}  // namespace kvstore::transport_thrift
