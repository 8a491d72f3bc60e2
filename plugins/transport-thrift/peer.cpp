#include "peer.hpp"

#include <algorithm>
#include <utility>

#include <poll.h>
#include <pthread.h>

#include "node_text.hpp"

namespace kvstore::transport_thrift {

namespace {
// The DNS timeout can be long, because the link thread is woken if it has other work.
constexpr std::chrono::milliseconds kLookupLimit{60'000};
// A node that returns without its data must hear from its cluster before it creates another one.
// A peer that is down or starting is therefore dialled at least this often.
constexpr uint32_t kAbsentBackoffMsMax = 200;
}  // namespace

Peer::Peer(Context& context, kvs_node_id id, std::shared_ptr<Remote> remote)
    : context_(context),
      id_(id),
      remote_(std::move(remote)),
      backoff_ms_(context.settings.backoff_min_ms),
      tls_generation_(context.tls_generation()) {
  Lane::Callbacks callbacks;
  callbacks.on_failed = [this] { interrupt_.wake().notify(); };
  callbacks.on_writable = [this](uint64_t session, uint32_t lane) {
    emit(KVS_PEER_WRITABLE, session, KVS_OK, lane, {});
  };
  for (uint32_t i = 0; i < KVS_LANE_COUNT; ++i) {
    lanes_[i] = std::make_unique<Lane>(context, i, callbacks);
  }
}

Peer::~Peer() {
  close();
  join();
}

void Peer::start() {
  for (auto& lane : lanes_) lane->start();
  thread_ = std::thread([this] { run(); });
}

std::shared_ptr<Remote> Peer::remote() const {
  std::lock_guard lock(mutex_);
  return remote_;
}

bool Peer::closed() const {
  std::lock_guard lock(mutex_);
  return closed_;
}

void Peer::set_remote(std::shared_ptr<Remote> remote) {
  {
    std::lock_guard lock(mutex_);
    if (remote->address() == remote_->address()) return;
    remote_ = std::move(remote);
    redial_ = true;
  }
  interrupt_.interrupt_attached();
  interrupt_.wake().notify();
}

void Peer::poke(bool reloaded) {
  if (reloaded) renewal_due_.store(true);
  std::lock_guard lock(mutex_);
  if (!backing_off_) return;
  poked_ = true;
  interrupt_.wake().notify();
}

void Peer::close() {
  {
    std::lock_guard lock(mutex_);
    closed_ = true;
  }
  interrupt_.cancel();
  std::unique_lock lock(mutex_);
  quiet_.wait(lock, [this] { return emitting_ == 0 && session_ == 0; });
}

void Peer::join() {
  if (thread_.joinable()) thread_.join();
  for (auto& lane : lanes_) lane->stop();
}

Peer::Status Peer::status() const {
  Status s;
  {
    std::lock_guard lock(mutex_);
    s.session = session_;
    s.trouble = trouble_;
  }
  for (uint32_t i = 0; i < KVS_LANE_COUNT; ++i) s.queued_bytes[i] = lanes_[i]->queued_bytes();
  return s;
}

// The host's callbacks return promptly and never call back, so close() may wait for one.
void Peer::emit(uint32_t kind, uint64_t session, kvs_status why, uint32_t lane,
                const std::string& message) {
  {
    std::lock_guard lock(mutex_);
    if (closed_) return;
    ++emitting_;
  }
  kvs_peer_event e{};
  e.struct_size = sizeof e;
  e.kind = kind;
  e.peer = id_;
  e.session = session;
  e.why = why;
  e.lane = lane;
  e.message = sdk::slice(message);
  context_.events.on_peer(context_.events.ctx, &e);
  std::lock_guard lock(mutex_);
  --emitting_;
  quiet_.notify_all();
}

void Peer::run() {
  ::pthread_setname_np(::pthread_self(), "peer-link");
  while (!closed()) {
    interrupt_.wake().drain();
    Channels channels;
    if (dial_lanes(&channels)) serve(std::move(channels));
    interrupt_.keep_only({});
    back_off();
  }
  finished_.store(true, std::memory_order_release);
}

bool Peer::dial_lanes(Channels* channels) {
  std::shared_ptr<Remote> remote;
  {
    std::lock_guard lock(mutex_);
    remote = remote_;
    redial_ = false;
  }
  try {
    *channels = remote->connect(kLookupLimit, interrupt_, [&](const sdk::SocketAddress& at) {
      return dial_lanes_at(remote->address().host, at);
    });
    interrupt_.keep_only(*channels);
    return true;
  } catch (const Refused& why) {
    report_refused(why);
    if (why.code() != KVS_E_BUSY) return false;
  } catch (const std::exception& e) {
    report_connect_failure(e.what());
  }
  backoff_ms_ =
      std::min(backoff_ms_, std::max(kAbsentBackoffMsMax, context_.settings.backoff_min_ms));
  return false;
}

Channels Peer::dial_lanes_at(const std::string& host, const sdk::SocketAddress& at) {
  const Settings& s = context_.settings;
  const uint64_t generation = context_.tls_generation();
  renewal_due_.store(false);
  DialTarget target{id_, host, at, 0, generation != tls_generation_};
  Channels channels;
  for (; target.kind < KVS_LANE_COUNT; ++target.kind) {
    const uint64_t deadline = context_.deadline_in(s.connect_timeout_ms + s.handshake_timeout_ms);
    channels.push_back(dial(context_, interrupt_, target, deadline));
  }
  reached_ = std::move(target);
  tls_generation_ = generation;
  return channels;
}

// Emits an event only when the side or the reason changes.
void Peer::report_refused(const Refused& why) {
  std::string key =
      std::to_string(why.event_kind) + " " + std::to_string(why.code()) + " " + why.what();
  report_connect_failure("refused: " + std::string(why.what()),
                         why.code() == KVS_E_UNAUTHENTICATED);
  if (key == last_refusal_) return;
  last_refusal_ = std::move(key);
  emit(why.event_kind, 0, why.code(), 0, why.what());
}

void Peer::report_connect_failure(const std::string& why, bool is_tls) {
  bool news = false;
  std::string address;
  {
    std::lock_guard lock(mutex_);
    if (closed_ || redial_) return;
    news = why != trouble_;
    trouble_ = why;
    address = remote_->address().text();
  }
  const std::string what = "peer " + node_text(id_) + " at " + address + " cannot be reached";
  if (is_tls) return context_.complain(what, why);  // needs an operator
  context_.host.log(news ? KVS_LEVEL_INFO : KVS_LEVEL_DEBUG, what + ": " + why);
}

bool Peer::begin_session() {
  std::lock_guard lock(mutex_);
  if (closed_ || redial_) return false;
  session_ = context_.next_session++;
  trouble_.clear();
  return true;
}

void Peer::serve(Channels channels) {
  if (!begin_session()) return;
  const uint64_t session = session_;
  const uint64_t began_ns = context_.host.now_ns();
  context_.counters.sessions++;
  last_refusal_.clear();
  for (size_t i = 0; i < lanes_.size(); ++i) lanes_[i]->open(channels[i], session);
  emit(KVS_PEER_CONNECTED, session, KVS_OK, 0, {});

  kvs_status why = watch(&channels);

  for (const auto& channel : channels) channel->interrupt();
  for (auto& lane : lanes_) lane->close();
  {
    std::lock_guard lock(mutex_);
    session_ = 0;
    quiet_.notify_all();
  }
  emit(KVS_PEER_DISCONNECTED, session, why, 0, {});
  // Keep the backoff after a short session, to avoid reconnecting in a tight loop.
  uint64_t lasted_ms = (context_.host.now_ns() - began_ns) / 1'000'000;
  if (lasted_ms >= context_.settings.backoff_max_ms) backoff_ms_ = context_.settings.backoff_min_ms;
}

// Blocks until the session ends. A lane receives nothing after the handshake, so a readable socket
// means that the connection has ended.
kvs_status Peer::watch(Channels* channels) {
  const int renewal_ms = static_cast<int>(context_.settings.backoff_max_ms);
  const int timeout_ms = context_.tls.mode() == KVS_TLS_OFF ? -1 : renewal_ms;
  for (;;) {
    std::array<pollfd, KVS_LANE_COUNT + 1> polled{};
    for (size_t i = 0; i < channels->size(); ++i)
      polled[i] = {(*channels)[i]->fd(), POLLIN | POLLRDHUP, 0};
    polled.back() = {interrupt_.wake().fd(), POLLIN, 0};
    const int ready = poll(polled.data(), polled.size(), timeout_ms);
    if (ready < 0) continue;  // EINTR
    interrupt_.wake().drain();
    {
      std::lock_guard lock(mutex_);
      if (closed_ || redial_) return KVS_E_CANCELLED;
    }
    for (size_t i = 0; i < channels->size(); ++i) {
      if (polled[i].revents != 0 || lanes_[i]->failed()) return KVS_E_UNREACHABLE;
    }
    if (ready == 0 && !renew(channels)) return KVS_E_UNREACHABLE;
  }
}

// Moves the session to new connections if either node has reloaded its certificates. The hosts
// close connections whose certificate expires or loses its CA, which would end the session. Keeps
// the old connections if new ones cannot be opened. Returns false if the session must end.
bool Peer::renew(Channels* channels) {
  if (!renewal_due_.load() && context_.tls_generation() == tls_generation_) return true;
  Channels next;
  try {
    next = dial_lanes_at(reached_.host, reached_.at);
  } catch (const std::exception& e) {
    renewal_due_.store(true);
    interrupt_.keep_only(*channels);
    if (!interrupt_.cancelled()) {
      context_.complain("peer " + node_text(id_) + " stays connected with the old certificates",
                        e.what());
    }
    return true;
  }
  for (size_t i = 0; i < lanes_.size(); ++i) {
    lanes_[i]->pause();
    // New messages must not overtake those on the old connection.
    const uint64_t deadline_ns = context_.deadline_in(context_.settings.dead_peer_timeout_ms);
    if (!(*channels)[i]->finish(deadline_ns)) return false;
    (*channels)[i] = next[i];
    lanes_[i]->resume(next[i]);
  }
  interrupt_.keep_only(*channels);
  context_.counters.renewals++;
  context_.host.log(KVS_LEVEL_INFO, "peer " + node_text(id_) + " has new TLS connections");
  return true;
}

void Peer::back_off() {
  uint32_t delay_ms =
      backoff_ms_ / 2 + static_cast<uint32_t>(context_.host.random_u64() % (backoff_ms_ / 2 + 1));
  backoff_ms_ = std::min(backoff_ms_ * 2, context_.settings.backoff_max_ms);
  const uint64_t until = context_.deadline_in(delay_ms);
  std::unique_lock lock(mutex_);
  backing_off_ = true;
  poked_ = false;
  while (!closed_ && !redial_ && !poked_) {
    uint64_t now = context_.host.now_ns();
    if (now >= until) break;
    lock.unlock();
    pollfd polled{interrupt_.wake().fd(), POLLIN, 0};
    poll(&polled, 1, static_cast<int>((until - now) / 1'000'000 + 1));
    interrupt_.wake().drain();
    lock.lock();
  }
  backing_off_ = false;
}

}  // namespace kvstore::transport_thrift
