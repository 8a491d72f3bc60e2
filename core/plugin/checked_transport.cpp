// The checking proxy for kvstore.transport/1.
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "plugin/checked_transport_parts.hpp"
#include "plugin/open.hpp"

namespace kvstore::plugin {
namespace checked_transport {
namespace {

struct CheckedTxStream {
  CheckedTransport* transport;
  kvs_tx_stream* inner;
  Exclusive user;
};

// Handles are opaque to the host, so the proxy substitutes its own objects.
CheckedTxStream* self(kvs_tx_stream* st) {
  KVS_ASSERT(st != nullptr);
  return reinterpret_cast<CheckedTxStream*>(st);
}

// ---- instance

// Checks that stop() released everything.
void check_stopped(CheckedTransport& t) {
  if (size_t left = t.tickets.messages_out(); left > 0) {
    (void)t.contract.plugin_bug(nullptr, "stop",
                                "did not release " + std::to_string(left) + " messages");
  }
  if (size_t left = t.tickets.streams_in(); left > 0) {
    (void)t.contract.plugin_bug(nullptr, "stop",
                                "did not end " + std::to_string(left) + " incoming streams");
  }
}

kvs_status set_handshake(kvs_transport* handle, const kvs_slice* handshake) noexcept {
  CheckedTransport& t = CheckedTransport::of(handle);
  KVS_ASSERT(valid_slice(handshake) && handshake->len <= kHandshakeBytesMax);
  return t.contract.check_status("set_handshake", t.table->set_handshake(t.inner, handshake),
                                 nullptr);
}

// ---- peers and messages

kvs_status peer_set(kvs_transport* handle, const kvs_peer* p, kvs_error* err) noexcept {
  CheckedTransport& t = CheckedTransport::of(handle);
  KVS_ASSERT(p != nullptr && p->struct_size >= sizeof *p && p->id != 0 && valid_slice(&p->address));
  return t.contract.check_status("peer_set", t.table->peer_set(t.inner, p, err), err);
}

kvs_status peer_remove(kvs_transport* handle, kvs_node_id id, kvs_error* err) noexcept {
  CheckedTransport& t = CheckedTransport::of(handle);
  KVS_ASSERT(id != 0);
  return t.contract.check_status("peer_remove", t.table->peer_remove(t.inner, id, err), err);
}

uint64_t assert_valid_message(const kvs_tx_message& m) {
  KVS_ASSERT(m.release != nullptr && (m.part_count == 0 || m.parts != nullptr));
  uint64_t bytes = 0;
  for (const kvs_slice& part : std::span(m.parts, m.part_count)) {
    KVS_ASSERT(valid_slice(&part));
    bytes += part.len;
  }
  return bytes;
}

std::string send_violation(kvs_status status, uint32_t n, uint32_t accepted) {
  if (accepted > n) return "accepted more messages than there were";
  if (status == KVS_OK && accepted < n) return "succeeded without accepting every message";
  if (status != KVS_OK && accepted == n) return "failed although it accepted every message";
  if (status == KVS_E_INVALID) return "refused a valid message as INVALID";
  return "";
}

kvs_status send(kvs_transport* handle, kvs_node_id to, uint32_t lane, const kvs_tx_message* m,
                uint32_t n, uint32_t* accepted, kvs_error* err) noexcept {
  CheckedTransport& t = CheckedTransport::of(handle);
  KVS_ASSERT(to != 0 && lane < KVS_LANE_COUNT && n > 0 && m != nullptr && accepted != nullptr);
  std::vector<kvs_tx_message> messages(m, m + n);
  for (kvs_tx_message& one : messages) {
    KVS_ASSERT(assert_valid_message(one) <= t.message_bytes_max);
    one.owner = t.tickets.issue_message(one.owner, one.release);
    one.release = Tickets::release_message;
  }
  *accepted = 0;
  t_sending = &t;
  kvs_status status = t.table->send(t.inner, to, lane, messages.data(), n, accepted, err);
  t_sending = nullptr;
  status = t.contract.check_status("send", status, err);
  std::string violation = send_violation(status, n, *accepted);
  if (*accepted > n) *accepted = n;
  for (uint32_t i = 0; i < n; ++i) {
    if (t.tickets.settle_message(messages[i].owner, i < *accepted)) continue;
    violation = "released a message that it refused";
  }
  return violation.empty() ? status : t.contract.plugin_bug(err, "send", violation);
}

// ---- outgoing streams

kvs_status stream_open(kvs_transport* handle, kvs_node_id to, const kvs_slice* header,
                       uint64_t total_bytes, uint32_t timeout_ms, kvs_tx_stream** out,
                       kvs_error* err) noexcept {
  CheckedTransport& t = CheckedTransport::of(handle);
  KVS_ASSERT(to != 0 && valid_slice(header) && header->len <= kHandshakeBytesMax && out != nullptr);
  auto stream = std::make_unique<CheckedTxStream>();
  stream->transport = &t;
  stream->inner = nullptr;
  kvs_status status =
      t.table->stream_open(t.inner, to, header, total_bytes, timeout_ms, &stream->inner, err);
  status = t.contract.check_status("stream_open", status, err);
  status = t.contract.check_handle("stream_open", status, stream->inner, err);
  if (status != KVS_OK) return status;
  *out = reinterpret_cast<kvs_tx_stream*>(stream.release());
  return KVS_OK;
}

kvs_status stream_write(kvs_tx_stream* handle, const kvs_slice* chunk, uint32_t timeout_ms,
                        kvs_error* err) noexcept {
  CheckedTxStream& stream = *self(handle);
  Exclusive::Scope exclusive(stream.user);
  KVS_ASSERT(valid_slice(chunk) && chunk->len <= kChunkBytesMax);
  CheckedTransport& t = *stream.transport;
  return t.contract.check_status("stream_write",
                                 t.table->stream_write(stream.inner, chunk, timeout_ms, err), err);
}

kvs_status stream_finish(kvs_tx_stream* handle, uint32_t timeout_ms, kvs_error* err) noexcept {
  std::unique_ptr<CheckedTxStream> stream(self(handle));
  KVS_ASSERT(!stream->user.busy());
  CheckedTransport& t = *stream->transport;
  kvs_status status = t.table->stream_finish(stream->inner, timeout_ms, err);
  return t.contract.check_status("stream_finish", status, err);
}

void stream_abort(kvs_tx_stream* handle) noexcept {
  std::unique_ptr<CheckedTxStream> stream(self(handle));
  KVS_ASSERT(!stream->user.busy());
  stream->transport->table->stream_abort(stream->inner);
}

constexpr kvs_transport_api make_table() {
  kvs_transport_api t{};
  t.struct_size = sizeof t;
  t.start = CheckedTransport::start;
  t.stop = CheckedTransport::stop<check_stopped>;
  t.close = CheckedTransport::close;
  t.get_extension = CheckedTransport::get_extension;
  t.set_handshake = set_handshake;
  t.bound_address = CheckedTransport::bound_address;
  t.stats = CheckedTransport::stats;
  t.peer_set = peer_set;
  t.peer_remove = peer_remove;
  t.send = send;
  t.stream_open = stream_open;
  t.stream_write = stream_write;
  t.stream_finish = stream_finish;
  t.stream_abort = stream_abort;
  return t;
}

constexpr kvs_transport_api kTransportTable = make_table();

}  // namespace
}  // namespace checked_transport

kvs_status open_checked(const kvs_transport_api** table, const kvs_host* host,
                        const kvs_transport_options& options, const Contract& contract,
                        kvs_transport** out, kvs_error* err) {
  using namespace checked_transport;
  KVS_ASSERT(options.events != nullptr && options.handshake.len <= kHandshakeBytesMax);
  auto t = std::make_unique<CheckedTransport>(*table, contract);
  t->host_events = options.events;
  t->message_bytes_max = options.message_bytes_max;
  kvs_transport_options proxied = options;
  t->events = make_events(t.get());
  proxied.events = &t->events;
  if (kvs_status status = t->open(host, proxied, err); status != KVS_OK) return status;
  *table = &kTransportTable;
  *out = reinterpret_cast<kvs_transport*>(t.release());
  return KVS_OK;
}

}  // namespace kvstore::plugin
