#include "transport/node.hpp"

#include <algorithm>
#include <cstdlib>

#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

namespace kvstore::check::transport {
namespace {

// The node whose send() is running on this thread.
thread_local const Node* t_sender = nullptr;

kvs_node_id id_in(const std::string& handshake) {
  return handshake.starts_with("id=") ? std::strtoull(handshake.c_str() + 3, nullptr, 10) : 0;
}

const char* event_name(uint32_t kind) {
  constexpr const char* kNames[] = {"CONNECTED", "DISCONNECTED", "WRITABLE", "REJECTED",
                                    "REJECTED_HERE"};
  return kNames[kind - KVS_PEER_CONNECTED];
}

Received& open_sink(void* ctx, const std::string& function) {
  auto& sink = *static_cast<Received*>(ctx);
  KIT_REQUIRE(sink.finished + sink.aborted == 0,
              "kvs_rx_stream." + function + "() was called after finish() or abort()");
  return sink;
}

kvs_status sink_write(void* ctx, const kvs_slice* chunk) noexcept {
  Received& sink = open_sink(ctx, "write");
  uint64_t sum = sink.checksum.load();
  for (size_t i = 0; i < chunk->len; ++i) sum = sum * 31 + chunk->data[i];
  sink.checksum.store(sum);
  const kvs_status status = sink.on_write ? sink.on_write(std::string(sdk::view(*chunk))) : KVS_OK;
  sink.bytes += chunk->len;
  return status;
}

kvs_status sink_finish(void* ctx) noexcept {
  Received& sink = open_sink(ctx, "finish");
  const kvs_status status = sink.on_finish ? sink.on_finish() : KVS_OK;
  sink.finished++;
  return status;
}

void sink_abort(void* ctx, kvs_status why) noexcept {
  Received& sink = open_sink(ctx, "abort");
  sink.why.store(why);
  sink.aborted++;
}

NodeOptions with_id(NodeOptions options, kvs_node_id id) {
  options.id = id;
  return options;
}

}  // namespace

std::string handshake_of(kvs_node_id id) {
  return "id=" + std::to_string(id);
}

kvs_tx_message Outbox::make(std::vector<std::string> parts) {
  std::lock_guard lock(mutex_);
  Item& item = items_.emplace_back();
  item.outbox = this;
  item.bytes = std::move(parts);
  for (const std::string& part : item.bytes) item.parts.push_back(sdk::slice(part));
  made_++;
  return {item.parts.data(), static_cast<uint32_t>(item.parts.size()), 0, &item, release};
}

void Outbox::release(void* owner) noexcept {
  auto* item = static_cast<Item*>(owner);
  KIT_REQUIRE(!item->released.exchange(true),
              "a message was released twice, or was released although send() did not accept it");
  // Free the bytes, so that a use after the release is detected.
  for (std::string& part : item->bytes) std::string().swap(part);
  item->outbox->released_++;
}

// ---- the instance

Node::Node(const kvs_transport_api& table, NodeOptions options)
    : api(table),
      options_(std::move(options)),
      events_table_{sizeof events_table_, 0, this, on_messages, on_peer, on_handshake, on_stream,
                    process_messages} {}

Node::Node(Context& context, NodeOptions options, bool start)
    : Node(*context.plugin.transport, std::move(options)) {
  fail_without_unwinding();
  open(context.config);
  if (start) this->start();
}

Node::~Node() {
  for (uint32_t lane = 0; lane < KVS_LANE_COUNT; ++lane) open_gate(lane);
  stop();
  if (transport_ != nullptr) api.close(transport_);
}

kvs_status Node::try_open(const Trial& trial) {
  const std::string handshake = handshake_of(options_.id);
  kvs_transport_options o{};
  o.struct_size = sizeof o;
  o.flags = options_.flags;
  o.handshake = sdk::slice(handshake);
  o.listen_address = sdk::slice(options_.listen);
  o.config_json = sdk::slice(trial.config);
  o.lane_queue_bytes_max = options_.lane_queue_bytes_max;
  o.message_bytes_max = options_.message_bytes_max;
  o.events = &events_table_;
  const kvs_status status = api.open(trial.host, trial.place(o), &transport_, trial.err);
  KIT_REQUIRE((status == KVS_OK) == (transport_ != nullptr),
              "open() returned " + status_name(status) + " and " +
                  (transport_ == nullptr ? "did not set *out" : "changed *out"));
  return status;
}

void Node::open(const std::string& config) {
  kvs_error err = sdk::make_error();
  const kvs_status status = try_open({test_host(), config, &err, {}});
  expect_ok("open()", status, message_of(err));
}

kvs_status Node::try_start(kvs_error* err) {
  running_ = true;
  const kvs_status status = api.start(transport_, err);
  running_ = status == KVS_OK;
  return status;
}

void Node::start() {
  expect_call("start()", KVS_OK, [&](kvs_error* err) { return try_start(err); });
}

void Node::stop() {
  if (!running_) return;
  api.stop(transport_);
  running_ = false;
}

std::string Node::address() const {
  std::string out;
  expect_ok("bound_address()", api.bound_address(transport_, sdk::append_to_string, &out));
  return out;
}

void Node::set_handshake(const std::string& handshake) {
  const kvs_slice slice = sdk::slice(handshake);
  expect_ok("set_handshake()", api.set_handshake(transport_, &slice));
}

// ---- peers

kvs_status Node::try_set_peer(kvs_node_id id, const std::string& address, uint32_t flags,
                              kvs_error* err) {
  const kvs_peer peer{sizeof peer, flags, id, sdk::slice(address)};
  return api.peer_set(transport_, &peer, err);
}

void Node::set_peer(kvs_node_id id, const std::string& address) {
  kvs_error err = sdk::make_error();
  const kvs_status status = try_set_peer(id, address, 0, &err);
  expect_ok("peer_set() with the address " + show(address), status, message_of(err));
}

kvs_status Node::remove_peer(kvs_node_id id) {
  return api.peer_remove(transport_, id, nullptr);
}

bool Node::is_connected(kvs_node_id peer) const {
  std::lock_guard lock(mutex_);
  for (auto e = events_.rbegin(); e != events_.rend(); ++e) {
    if (e->peer != peer) continue;
    if (e->kind == KVS_PEER_CONNECTED) return true;
    if (e->kind == KVS_PEER_DISCONNECTED) return false;
  }
  return false;
}

void Node::await_connected(kvs_node_id peer) const {
  await("node " + show(id()) + " to get a CONNECTED event for node " + show(peer),
        [&] { return is_connected(peer); });
}

void Node::connect(const Node& other) {
  set_peer(other);
  await_connected(other.id());
}

std::vector<Event> Node::await_events(uint32_t kind, size_t count) const {
  await(std::string(event_name(kind)) + " event number " + show(count) + " on node " + show(id()),
        [&] { return events(kind).size() >= count; });
  return events(kind);
}

// ---- messages

Node::Sent Node::send_array(kvs_node_id to, uint32_t lane, const kvs_tx_message* messages,
                            uint32_t n) {
  uint32_t accepted = UINT32_MAX;
  t_sender = this;
  const kvs_status status = api.send(transport_, to, lane, messages, n, &accepted, nullptr);
  t_sender = nullptr;
  KIT_REQUIRE(accepted != UINT32_MAX,
              "send() returned " + status_name(status) + " and did not set *accepted");
  KIT_REQUIRE(status == KVS_OK ? accepted == n : accepted < n,
              "send() returned " + status_name(status) + " and accepted " + show(accepted) +
                  " of " + show(n) + " messages");
  return {status, accepted};
}

kvs_status Node::send(kvs_node_id to, uint32_t lane, const std::string& text) {
  const kvs_tx_message message = outbox_.make({text});
  const kvs_status status = send_array(to, lane, &message, 1).status;
  if (status != KVS_OK) message.release(message.owner);
  return status;
}

void Node::send_all(kvs_node_id to, uint32_t lane, const std::vector<kvs_tx_message>& messages) {
  for (size_t next = 0; next < messages.size();) {
    const auto n = static_cast<uint32_t>(std::min<size_t>(100, messages.size() - next));
    const bool progressed = eventually([&] {
      const Sent sent = send_array(to, lane, &messages[next], n);
      if (sent.status != KVS_E_BUSY) expect_ok("send() to a connected peer", sent.status);
      next += sent.accepted;
      return sent.accepted != 0;
    });
    if (!progressed) fail_after_wait("send() to stop returning BUSY while the peer was receiving");
  }
}

void Node::send_surely(kvs_node_id to, uint32_t lane, const std::string& text) {
  send_all(to, lane, {outbox_.make({text})});
}

void Node::deliver(const Node& to, uint32_t lane, const std::string& text) {
  const uint64_t before = to.received_count(id(), lane);
  send_surely(to.id(), lane, text);
  to.await_messages(id(), lane, before + 1);
}

void Node::await_messages(kvs_node_id from, uint32_t lane, uint64_t count) const {
  std::unique_lock lock(mutex_);
  const uint64_t& arrived = received_count_[{from, lane}];
  while (arrived < count) {
    const uint64_t before = arrived;
    if (changed_.wait_for(lock, kWaitLimit, [&] { return arrived != before; })) continue;
    fail_after_wait("message " + show(before + 1) + " of " + show(count) + " from node " +
                    show(from) + " on lane " + show(lane));
  }
  KIT_REQUIRE(arrived == count, show(arrived) + " messages arrived on lane " + show(lane) +
                                    ", but only " + show(count) + " were accepted");
}

void Node::await_releases() const {
  if (eventually([&] { return outbox_.released() == outbox_.made(); })) return;
  fail_after_wait("the release of " + show(outbox_.made() - outbox_.released()) + " messages");
}

void Node::expect_released(const std::string& when) const {
  const uint64_t left = outbox_.made() - outbox_.released();
  KIT_REQUIRE(left == 0, show(left) + " accepted messages had not been released when " + when);
}

// ---- recorded callbacks

std::vector<Event> Node::events(uint32_t kind) const {
  std::lock_guard lock(mutex_);
  std::vector<Event> out;
  for (const Event& e : events_) {
    if (kind == 0 || e.kind == kind) out.push_back(e);
  }
  return out;
}

std::vector<SeenHandshake> Node::seen_handshakes() const {
  std::lock_guard lock(mutex_);
  return seen_handshakes_;
}

std::vector<std::string> Node::received(kvs_node_id from, uint32_t lane) const {
  std::lock_guard lock(mutex_);
  const auto it = received_.find({from, lane});
  return it == received_.end() ? std::vector<std::string>() : it->second;
}

uint64_t Node::received_count(kvs_node_id from, uint32_t lane) const {
  std::lock_guard lock(mutex_);
  return received_count_[{from, lane}];
}

std::vector<std::shared_ptr<Received>> Node::streams() const {
  std::lock_guard lock(mutex_);
  return streams_;
}

void Node::close_gate(uint32_t lane) {
  std::lock_guard lock(mutex_);
  closed_gates_.insert(lane);
}

void Node::open_gate(uint32_t lane) {
  std::lock_guard lock(mutex_);
  closed_gates_.erase(lane);
  changed_.notify_all();
}

// ---- callbacks

Node& Node::called(void* ctx, const char* callback) {
  auto& self = *static_cast<Node*>(ctx);
  KIT_REQUIRE(self.running_,
              std::string(callback) + "() was called before start() or after stop() had returned");
  KIT_REQUIRE(t_sender != &self, std::string(callback) + "() was called inside send()");
  return self;
}

void Node::on_messages(void* ctx, const kvs_rx_message* m, uint32_t n) noexcept {
  Node& self = called(ctx, "on_messages");
  KIT_REQUIRE(n > 0, "on_messages() was called without messages");
  std::unique_lock lock(self.mutex_);
  for (uint32_t i = 0; i < n; ++i) {
    self.changed_.wait(lock, [&] { return self.closed_gates_.count(m[i].lane) == 0; });
    const auto key = std::make_pair(m[i].from, m[i].lane);
    const kvs_buf& payload = m[i].payload;
    self.received_count_[key]++;
    if (self.keep_messages)
      self.received_[key].emplace_back(sdk::view({payload.data, payload.len}));
    if (payload.release != nullptr) payload.release(payload.owner);
  }
  self.changed_.notify_all();
}

// Calls back as a host may.  During stop(), the call fails, but must still return.
void Node::process_messages(void* ctx, const kvs_rx_message* m, uint32_t n) noexcept {
  constexpr kvs_node_id kUnknownPeer = 0xdead;
  on_messages(ctx, m, n);
  const Node& self = called(ctx, "process_messages");
  kvs_error err = sdk::make_error();
  (void)self.api.peer_remove(self.transport_, kUnknownPeer, &err);
}

void Node::on_peer(void* ctx, const kvs_peer_event* e) noexcept {
  Node& self = called(ctx, "on_peer");
  std::lock_guard lock(self.mutex_);
  self.events_.push_back(
      {e->kind, e->peer, e->session, e->why, e->lane, std::string(sdk::view(e->message))});
}

kvs_status Node::on_handshake(void* ctx, const kvs_handshake* h, kvs_node_id* peer,
                              kvs_error* err) noexcept {
  Node& self = called(ctx, "on_handshake");
  const std::string remote(sdk::view(h->remote));
  const bool covered = h->struct_size >= offsetof(kvs_handshake, principal) + sizeof h->principal;
  {
    std::lock_guard lock(self.mutex_);
    self.seen_handshakes_.push_back({h->incoming != 0, h->dialed, *peer, remote,
                                     std::string(sdk::view(h->remote_address)), covered,
                                     std::string(covered ? sdk::view(h->principal) : "")});
  }
  std::string why = "rejected by the test host";
  const kvs_status status = self.validator ? self.validator(*h, &why) : KVS_OK;
  if (status != KVS_OK) return sdk::fail(err, status, why);
  if (h->incoming != 0) {
    *peer = id_in(remote);
  } else if ((h->dialed & kProvisionalBit) == 0 && id_in(remote) != h->dialed) {
    return sdk::fail(err, KVS_E_INCOMPATIBLE, "another node answered: " + remote);
  }
  return KVS_OK;
}

kvs_status Node::on_stream(void* ctx, const kvs_stream_info* info, kvs_rx_stream* out) noexcept {
  Node& self = called(ctx, "on_stream");
  auto sink = std::make_shared<Received>();
  sink->header = sdk::view(info->header);
  sink->from = info->from;
  sink->total = info->total_bytes;
  const kvs_status status = self.accept_stream ? self.accept_stream(*sink) : KVS_OK;
  if (status != KVS_OK) return status;
  *out = {sink.get(), sink_write, sink_finish, sink_abort};
  std::lock_guard lock(self.mutex_);
  self.streams_.push_back(std::move(sink));
  return KVS_OK;
}

Pair::Pair(Context& context, const NodeOptions& options)
    : a(context, with_id(options, 1)), b(context, with_id(options, 2)) {
  a.connect(b);
  b.connect(a);
}

}  // namespace kvstore::check::transport
