// Faults of a transport.  README.md lists them.
#include <atomic>
#include <chrono>
#include <list>
#include <mutex>
#include <thread>
#include <vector>

#include <kvstore/abi/transport.h>

#include "wrapper.hpp"

namespace {

using kvstore::sabotage::is;

const kvs_transport_api& good() {
  return kvstore::sabotage::good<kvs_transport_api>(KVS_TRANSPORT_ID);
}

// The checker passes the same functions for all instances and messages.
std::atomic<decltype(kvs_transport_events::on_peer)> host_on_peer;
std::atomic<decltype(kvs_tx_message::release)> host_release;

struct Instance {
  kvs_transport_events events;
  kvs_transport* handle = nullptr;
};
std::mutex mutex;  // guards instances
std::list<Instance> instances;

void on_peer(void* ctx, const kvs_peer_event* e) noexcept {
  if (is("no-writable") && e->kind == KVS_PEER_WRITABLE) return;
  host_on_peer.load()(ctx, e);
}

kvs_status open_transport(const kvs_host* host, const kvs_transport_options* given,
                          kvs_transport** out, kvs_error* err) noexcept {
  std::lock_guard lock(mutex);
  Instance& instance = instances.emplace_front(Instance{*given->events});
  host_on_peer = instance.events.on_peer;
  instance.events.on_peer = on_peer;
  kvs_transport_options options = *given;
  options.events = &instance.events;
  const kvs_status status = good().open(host, &options, out, err);
  if (status == KVS_OK) instance.handle = *out;
  return status;
}

void close_transport(kvs_transport* t) noexcept {
  std::lock_guard lock(mutex);
  for (const Instance& instance : instances) {
    if (instance.handle != t || !is("event-after-stop")) continue;
    const kvs_peer_event event{sizeof event, KVS_PEER_DISCONNECTED, 2, 1, KVS_E_CLOSED, 0, {}};
    on_peer(instance.events.ctx, &event);
  }
  good().close(t);
  instances.remove_if([&](const Instance& instance) { return instance.handle == t; });
}

void release(void* owner) noexcept {
  if (is("no-release")) return;
  if (is("double-release")) host_release.load()(owner);
  host_release.load()(owner);
}

kvs_status send_messages(kvs_transport* t, kvs_node_id to, uint32_t lane, const kvs_tx_message* m,
                         uint32_t n, uint32_t* accepted, kvs_error* err) noexcept {
  std::vector<kvs_tx_message> messages(m, m + n);
  for (kvs_tx_message& message : messages) {
    host_release = message.release;
    message.release = release;
    if (is("ignores-message-flags")) message.flags = 0;
  }
  static std::atomic<bool> swapped{false};
  if (is("reorders-messages") && n >= 2 && !swapped.exchange(true)) {
    std::swap(messages[0], messages[1]);
  }
  kvs_status status = good().send(t, to, lane, messages.data(), n, accepted, err);
  while (is("blocking-send") && status == KVS_E_BUSY && *accepted == 0) {
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
    status = good().send(t, to, lane, messages.data(), n, accepted, err);
  }
  return status;
}

kvs_status stream_finish(kvs_tx_stream* st, uint32_t timeout_ms, kvs_error* err) noexcept {
  const kvs_status status = good().stream_finish(st, timeout_ms, err);
  return is("finish-ignores-receiver") ? KVS_OK : status;
}

void change(kvs_transport_api& table) {
  table.open = open_transport;
  table.close = close_transport;
  table.send = send_messages;
  table.stream_finish = stream_finish;
}

}  // namespace

KVS_WRAPPER_ENTRY(kvs_transport_api, KVS_TRANSPORT_ID, change)
