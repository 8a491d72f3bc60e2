#include "plugin/transport.hpp"

#include <utility>
#include <vector>

#include "base/assert.hpp"
#include "plugin/call.hpp"
#include "plugin/extensible.hpp"
#include "plugin/open.hpp"
#include "plugin/slice.hpp"
#include "plugin/status.hpp"

namespace kvstore::plugin {

struct TransportHandle {
  TransportHandle(const kvs_transport_api* t, const kvs_host* host, const std::string& plugin)
      : table(t), contract(host, plugin, "transport"), calls(host, plugin, "transport") {}

  void stop() {
    if (std::exchange(started, false)) stop_latency.measure(table->stop, transport);
  }

  const kvs_transport_api* table;
  kvs_transport* transport = nullptr;
  const Contract contract;
  const PluginCalls calls;
  const CallLatency open_latency{calls, "open"};
  const CallLatency send_latency{calls, "send"};
  const CallLatency start_latency{calls, "start"};
  const CallLatency stop_latency{calls, "stop"};
  const CallLatency set_handshake_latency{calls, "set_handshake"};
  const CallLatency bound_address_latency{calls, "bound_address"};
  const CallLatency stats_latency{calls, "stats"};
  const CallLatency peer_set_latency{calls, "peer_set"};
  const CallLatency peer_remove_latency{calls, "peer_remove"};
  const CallLatency stream_open_latency{calls, "stream_open"};
  const CallLatency stream_write_latency{calls, "stream_write"};
  const CallLatency stream_finish_latency{calls, "stream_finish"};
  TransportEvents* events = nullptr;
  kvs_transport_events raw_events{};
  bool started = false;
  // Open outgoing streams: all must end before close().
  std::atomic<int> streams{0};
};

namespace {

template <auto kEvent>
void on_messages(void* ctx, const kvs_rx_message* m, uint32_t n) noexcept {
  std::vector<RxMessage> messages;
  messages.reserve(n);
  for (const kvs_rx_message& one : std::span(m, n)) {
    messages.push_back({one.from, one.lane, one.flags, adopt(one.payload)});
  }
  (static_cast<TransportHandle*>(ctx)->events->*kEvent)(messages);
}

void on_peer(void* ctx, const kvs_peer_event* e) noexcept {
  if (has_size(e)) static_cast<TransportHandle*>(ctx)->events->on_peer(full_copy(e));
}

kvs_status on_handshake(void* ctx, const kvs_handshake* h, kvs_node_id* peer,
                        kvs_error* err) noexcept {
  if (!has_size(h))
    return fill_error(err, invalid("the transport has not set kvs_handshake.struct_size"));
  Result<kvs_node_id> id = static_cast<TransportHandle*>(ctx)->events->on_handshake(full_copy(h));
  if (!id) return fill_error(err, id.status());
  *peer = *id;
  return KVS_OK;
}

kvs_status stream_write(void* ctx, const kvs_slice* chunk) noexcept {
  return to_abi(static_cast<RxStream*>(ctx)->write(to_bytes(*chunk)).code());
}

kvs_status stream_finish(void* ctx) noexcept {
  std::unique_ptr<RxStream> stream(static_cast<RxStream*>(ctx));
  return to_abi(stream->finish().code());
}

void stream_abort(void* ctx, kvs_status why) noexcept {
  std::unique_ptr<RxStream> stream(static_cast<RxStream*>(ctx));
  stream->abort(to_code(why));
}

kvs_status on_stream(void* ctx, const kvs_stream_info* info, kvs_rx_stream* out) noexcept {
  if (!has_size(info)) return KVS_E_INVALID;
  auto accepted = static_cast<TransportHandle*>(ctx)->events->on_stream(full_copy(info));
  if (!accepted) return to_abi(accepted.status().code());
  KVS_ASSERT(*accepted != nullptr);
  *out = {std::move(accepted).value().release(), stream_write, stream_finish, stream_abort};
  return KVS_OK;
}

kvs_transport_events make_events(TransportHandle* handle) {
  kvs_transport_events events{};
  events.struct_size = sizeof events;
  events.ctx = handle;
  events.on_messages = on_messages<&TransportEvents::on_messages>;
  events.process_messages = on_messages<&TransportEvents::process_messages>;
  events.on_peer = on_peer;
  events.on_handshake = on_handshake;
  events.on_stream = on_stream;
  return events;
}

// Keeps the bytes of one message alive until the transport has sent it.
struct TxOwner {
  TxMessage parts;
  std::vector<kvs_slice> slices;
};

void release_tx(void* owner) noexcept {
  delete static_cast<TxOwner*>(owner);
}

}  // namespace

// ---- TxStream

TxStream::TxStream(TransportHandle* transport, kvs_tx_stream* stream)
    : transport_(transport), stream_(stream, {transport}) {
  ++transport_->streams;
}

Status TxStream::write(Bytes chunk, uint32_t timeout_ms) {
  KVS_ASSERT(stream_ != nullptr);
  kvs_slice raw = to_slice(chunk);
  return transport_->stream_write_latency.call(transport_->table->stream_write, stream_.get(), &raw,
                                               timeout_ms);
}

Status TxStream::finish(uint32_t timeout_ms) {
  KVS_ASSERT(stream_ != nullptr);
  Status status = transport_->stream_finish_latency.call(transport_->table->stream_finish,
                                                         stream_.release(), timeout_ms);
  --transport_->streams;
  return status;
}

void TxStream::Abort::operator()(kvs_tx_stream* stream) const {
  transport->table->stream_abort(stream);
  --transport->streams;
}

// ---- Transport

Result<Transport> Transport::open(const kvs_transport_api* table, const kvs_host* host,
                                  const TransportOptions& options, TransportEvents* events,
                                  const InstanceOptions& instance) {
  KVS_ASSERT(table != nullptr && host != nullptr && events != nullptr);
  auto handle = std::make_unique<TransportHandle>(table, host, instance.plugin);
  handle->events = events;
  handle->raw_events = make_events(handle.get());

  kvs_transport_options raw{};
  raw.struct_size = sizeof raw;
  raw.handshake = to_slice(options.handshake);
  raw.listen_address = to_slice(options.listen_address);
  raw.config_json = to_slice(options.config_json);
  raw.lane_queue_bytes_max = options.lane_queue_bytes_max;
  raw.message_bytes_max = options.message_bytes_max;
  raw.events = &handle->raw_events;

  Status status = handle->open_latency.call([&](kvs_error* err) {
    return open_instance(&handle->table, host, raw, instance.checked, handle->contract,
                         &handle->transport, err);
  });
  if (!status.ok()) return status;
  Transport transport;
  transport.handle_.reset(handle.release());
  return transport;
}

Status Transport::start() {
  KVS_ASSERT(is_open() && !handle_->started);
  Status status = handle_->start_latency.call(handle_->table->start, handle_->transport);
  handle_->started = status.ok();
  return status;
}

void Transport::stop() {
  KVS_ASSERT(is_open());
  handle_->stop();
}

void Transport::close() {
  if (is_open()) stop();  // callbacks need handle_, which reset() clears first
  handle_.reset();
}

void Transport::Close::operator()(TransportHandle* handle) const {
  handle->stop();
  KVS_ASSERT(handle->streams == 0);
  handle->table->close(handle->transport);
  delete handle;
}

Status Transport::set_handshake(Bytes handshake) {
  KVS_ASSERT(is_open());
  kvs_slice raw = to_slice(handshake);
  return CallError().status(handle_->set_handshake_latency.measure(handle_->table->set_handshake,
                                                                   handle_->transport, &raw),
                            "transport.set_handshake");
}

Result<std::string> Transport::bound_address() const {
  KVS_ASSERT(is_open());
  return handle_->bound_address_latency.text(handle_->table->bound_address, handle_->transport);
}

Result<std::string> Transport::stats() const {
  KVS_ASSERT(is_open());
  return handle_->stats_latency.text(handle_->table->stats, handle_->transport);
}

Status Transport::peer_set(kvs_node_id id, Bytes address) {
  KVS_ASSERT(is_open() && id != 0);
  kvs_peer peer{};
  peer.struct_size = sizeof peer;
  peer.id = id;
  peer.address = to_slice(address);
  return handle_->peer_set_latency.call(handle_->table->peer_set, handle_->transport, &peer);
}

Status Transport::peer_remove(kvs_node_id id) {
  KVS_ASSERT(is_open() && id != 0);
  return handle_->peer_remove_latency.call(handle_->table->peer_remove, handle_->transport, id);
}

Status Transport::send(kvs_node_id to, uint32_t lane, std::vector<TxMessage> messages,
                       uint32_t* accepted) {
  KVS_ASSERT(is_open() && to != 0 && lane < KVS_LANE_COUNT);
  *accepted = 0;
  if (messages.empty()) return Status();
  std::vector<kvs_tx_message> raw;
  raw.reserve(messages.size());
  for (TxMessage& message : messages) {
    auto* owner = new TxOwner{std::move(message), {}};
    owner->slices.reserve(owner->parts.size());
    for (const SharedBytes& part : owner->parts) owner->slices.push_back(to_slice(part.view()));
    raw.push_back(
        {owner->slices.data(), static_cast<uint32_t>(owner->slices.size()), 0, owner, release_tx});
  }
  Status status =
      handle_->send_latency.call(handle_->table->send, handle_->transport, to, lane, raw.data(),
                                 static_cast<uint32_t>(raw.size()), accepted);
  KVS_ASSERT(*accepted <= raw.size());
  for (size_t i = *accepted; i < raw.size(); ++i) release_tx(raw[i].owner);
  return status;
}

Result<TxStream> Transport::stream_open(kvs_node_id to, Bytes header, uint64_t total_bytes,
                                        uint32_t timeout_ms) {
  KVS_ASSERT(is_open() && to != 0);
  kvs_slice raw = to_slice(header);
  const Result<kvs_tx_stream*> stream = handle_->stream_open_latency.open<kvs_tx_stream>(
      handle_->contract, handle_->table->stream_open, handle_->transport, to, &raw, total_bytes,
      timeout_ms);
  if (!stream) return stream.status();
  return TxStream(handle_.get(), *stream);
}

}  // namespace kvstore::plugin
