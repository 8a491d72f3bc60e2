#include "channel.hpp"

#include <algorithm>

#include <sys/socket.h>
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

}  // namespace

Channel::Channel(Context& context, int fd)
    : transport_(std::make_shared<FrameTransport>(fd, context.host, kResponseFrameMax)),
      protocol_(
          std::make_shared<Protocol>(transport_, kResponseFrameMax, kResponseFrameMax, true, true)),
      client_(protocol_) {
  tune(fd, context.settings.dead_peer_timeout_ms);
}

void Channel::interrupt() noexcept {
  ::shutdown(fd(), SHUT_RDWR);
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

void Interrupt::detach_all() {
  std::lock_guard lock(mutex_);
  attached_.clear();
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

std::shared_ptr<Channel> dial(Context& context, Interrupt& interrupt, kvs_node_id id,
                              const sdk::SocketAddress& at, int32_t kind, uint64_t deadline_ns) {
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

  deadline_ns = std::min(deadline_ns, context.deadline_in(context.settings.handshake_timeout_ms));
  wire::Handshake ours;
  ours.protocol = kProtocolVersion;
  ours.kind = kind;
  ours.handshake = context.handshake();
  wire::Answer answer;
  try {
    channel->call(deadline_ns, [&](wire::PeerLinkClient& c) { c.hello(answer, ours); });
  } catch (const sdk::Error& e) {
    if (channel->is_http()) {
      throw Refused(KVS_E_INVALID, remote +
                                       " is an HTTP port, which is for clients: use the port "
                                       "of that node's bind_address instead");
    }
    throw sdk::Error(e.code(), remote + ": no response to the handshake: " + e.what());
  }
  if (answer.status != KVS_OK) {
    context.counters.handshakes_refused++;
    throw Refused(checked_status(answer.status), answer.message.substr(0, kReasonBytesMax));
  }
  try {
    context.validate_handshake(false, id, answer.handshake, remote);
  } catch (Refused& why) {
    context.counters.handshakes_refused++;
    send_refusal(*channel, deadline_ns, why);
    why.event_kind = KVS_PEER_REJECTED_HERE;
    throw;
  }
  return channel;
}

}  // namespace kvstore::transport_thrift
