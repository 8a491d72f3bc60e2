#include "channel.hpp"

#include <algorithm>

#include <thrift/transport/TTransportException.h>

namespace kvstore::transport_thrift {

namespace {

using apache::thrift::transport::TTransportException;

constexpr uint32_t kResponseFrameMax = 64 << 10;  // handshake and error responses are small
constexpr size_t kReasonBytesMax = 1024;

void send_refusal(Channel& channel, uint64_t deadline_ns, const Refused& why) {
  try {
    channel.call(deadline_ns, [&](wire::PeerLinkClient& c) { c.refuse(why.code(), why.what()); });
  } catch (const sdk::Error&) {  // best effort: the connection is closed anyway
  }
}

std::shared_ptr<Channel> connect_channel(Context& context, Interrupt& interrupt,
                                         const sdk::SocketAddress& at, uint64_t deadline_ns) {
  const std::string remote = address_text(at);
  uint64_t now = context.host.now_ns();
  uint64_t left_ms = deadline_ns > now ? (deadline_ns - now) / 1'000'000 : 0;
  auto timeout_ms =
      static_cast<uint32_t>(std::min<uint64_t>(context.settings.connect_timeout_ms, left_ms));
  if (timeout_ms == 0) throw sdk::Error(KVS_E_TIMEOUT, remote + ": timed out");
  std::shared_ptr<Channel> channel;
  try {
    channel = std::make_shared<Channel>(context, connect_to(at, timeout_ms, interrupt.wake().fd()));
  } catch (const sdk::Error& e) {
    throw sdk::Error(e.code(), remote + ": " + e.what(), e.sys_errno());
  }
  if (!interrupt.attach(channel)) throw sdk::Error(KVS_E_CANCELLED, remote + ": cancelled");
  return channel;
}

Refused tls_refusal(Context& context, uint32_t event_kind, const std::string& remote,
                    const std::string& reason) {
  context.counters.handshakes_refused++;
  Refused why(KVS_E_UNAUTHENTICATED, "TLS with " + remote + " failed: " + reason);
  why.event_kind = event_kind;
  return why;
}

// Performs the TLS handshake. Returns false if TLS is optional and the other side does not speak
// it. A refused certificate or a timeout never leads to a plain connection.
bool try_tls(Context& context, Channel& channel, const DialTarget& target, uint64_t deadline_ns) {
  try {
    channel.start_tls(context.tls.dial(channel.fd(), target.host), deadline_ns);
    return true;
  } catch (const sdk::Error& e) {
    const std::string remote = address_text(target.at), reason = e.what();
    if (channel.interrupted()) throw sdk::Error(KVS_E_CANCELLED, remote + ": cancelled");
    if (e.code() == KVS_E_UNAUTHENTICATED) {
      throw tls_refusal(context, KVS_PEER_REJECTED_HERE, remote, reason);
    }
    if (e.code() != KVS_E_UNREACHABLE) {
      throw sdk::Error(e.code(), remote + ": no response to the TLS handshake: " + reason);
    }
    if (context.tls.mode() == KVS_TLS_OPTIONAL) return false;
    throw tls_refusal(context, KVS_PEER_REJECTED_HERE, remote,
                      reason +
                          "; if that node runs without TLS, set its tls.dir, or set "
                          "tls.peers=optional on this node");
  }
}

}  // namespace

Channel::Channel(Context& context, int fd)
    : transport_(std::make_shared<FrameTransport>(fd, context.host, kResponseFrameMax)),
      protocol_(
          std::make_shared<Protocol>(transport_, kResponseFrameMax, kResponseFrameMax, true, true)),
      client_(protocol_) {
  tune(fd, context.settings.dead_peer_timeout_ms);
}

void Channel::rethrow_as_error() {
  try {
    throw;
  } catch (const TTransportException& e) {
    if (e.getType() == TTransportException::TIMED_OUT) throw sdk::Error(KVS_E_TIMEOUT, "timed out");
    throw sdk::Error(KVS_E_UNREACHABLE, std::string("connection lost: ") + e.what());
  } catch (const apache::thrift::TException& e) {
    throw sdk::Error(KVS_E_UNREACHABLE,
                     std::string("the remote end does not use the peer protocol: ") + e.what());
  }
}

bool Interrupt::attach(const std::shared_ptr<Channel>& channel) {
  std::lock_guard lock(mutex_);
  attached_.push_back(channel);
  if (cancelled_) channel->interrupt();
  return !cancelled_;
}

void Interrupt::keep_only(const Channels& channels) {
  std::lock_guard lock(mutex_);
  attached_ = channels;
}

void Interrupt::interrupt_attached() {
  std::lock_guard lock(mutex_);
  for (const auto& channel : attached_) channel->interrupt();
}

void Interrupt::cancel() {
  std::lock_guard lock(mutex_);
  cancelled_ = true;
  for (const auto& channel : attached_) channel->interrupt();
  wake_.notify();
}

bool Interrupt::cancelled() const {
  std::lock_guard lock(mutex_);
  return cancelled_;
}

std::shared_ptr<Channel> dial(Context& context, Interrupt& interrupt, const DialTarget& target,
                              uint64_t deadline_ns) {
  const std::string remote = address_text(target.at);
  std::shared_ptr<Channel> channel = connect_channel(context, interrupt, target.at, deadline_ns);
  deadline_ns = std::min(deadline_ns, context.deadline_in(context.settings.handshake_timeout_ms));
  wire::Handshake ours;
  ours.protocol = kProtocolVersion;
  ours.kind = target.kind;
  ours.handshake = context.handshake();
  if (target.reloaded) ours.__set_reloaded(true);
  if (context.tls.mode() != KVS_TLS_OFF && !try_tls(context, *channel, target, deadline_ns)) {
    channel = connect_channel(context, interrupt, target.at, deadline_ns);
    ours.__set_after_tls(true);
  }
  wire::Answer answer;
  try {
    channel->call(deadline_ns, [&](wire::PeerLinkClient& c) { c.hello(answer, ours); });
  } catch (const sdk::Error& e) {
    if (channel->is_http()) {
      throw Refused(KVS_E_INVALID, remote +
                                       " is an HTTP port, which is for clients: use the port "
                                       "of that node's bind_address instead");
    }
    // In TLS 1.3, the client finishes its handshake before the server checks its certificate.
    if (e.code() == KVS_E_UNAUTHENTICATED) {
      throw tls_refusal(context, KVS_PEER_REJECTED, remote, e.what());
    }
    throw sdk::Error(e.code(), remote + ": no response to the handshake: " + e.what());
  }
  if (answer.status != KVS_OK) {
    context.counters.handshakes_refused++;
    throw Refused(checked_status(answer.status), answer.message.substr(0, kReasonBytesMax));
  }
  try {
    context.validate_handshake(false, target.id, answer.handshake, remote, channel->principal());
  } catch (Refused& why) {
    context.counters.handshakes_refused++;
    send_refusal(*channel, deadline_ns, why);
    why.event_kind = KVS_PEER_REJECTED_HERE;
    throw;
  }
  return channel;
}

}  // namespace kvstore::transport_thrift
