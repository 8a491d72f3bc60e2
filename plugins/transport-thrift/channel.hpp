// An outgoing connection. After the handshake, one thread at a time uses it.
#pragma once

#include <chrono>
#include <cstdint>
#include <exception>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <vector>

#include "PeerLink.h"
#include "batch.hpp"
#include "context.hpp"
#include "frame_transport.hpp"
#include "socket.hpp"

namespace kvstore::transport_thrift {

// Concurrency: interrupt() may be called on any thread. Other methods must not run concurrently.
class Channel {
 public:
  // Takes ownership of the connected descriptor.
  Channel(Context& context, int fd);

  // See FrameTransport.
  void start_tls(sdk::TlsSession session, uint64_t deadline_ns) {
    transport_->set_deadline(deadline_ns);
    transport_->start_tls(std::move(session));
  }
  std::string principal() { return transport_->principal(); }
  // Ends the connection. Returns true once the other side has processed all frames and closed too.
  bool finish(uint64_t deadline_ns) noexcept {
    transport_->set_deadline(deadline_ns);
    return transport_->finish();
  }

  // Runs fn(client) with a deadline that applies only to this call. Converts Thrift exceptions to
  // sdk::Error with TIMEOUT or UNREACHABLE. TLS may also throw UNAUTHENTICATED.
  template <typename Fn>
  void call(uint64_t deadline_ns, Fn&& fn) {
    transport_->set_deadline(deadline_ns);
    try {
      fn(client_);
      transport_->set_deadline(0);
    } catch (const std::exception&) {
      rethrow_as_error();
    }
  }

  // Encodes the messages as one frame, which must be flushed before the next one is encoded.
  void encode(std::span<const QueuedMessage> messages) {
    write_deliver(*protocol_, *transport_, messages);
  }
  // See FrameTransport.
  bool try_flush() noexcept { return transport_->try_flush(); }
  void flush() { transport_->flush(); }

  // Makes every pending and later call fail at once.
  void interrupt() noexcept { transport_->interrupt(); }
  bool interrupted() const noexcept { return transport_->interrupted(); }
  int fd() const noexcept { return transport_->fd(); }
  bool is_http() const noexcept { return transport_->is_http(); }

 private:
  [[noreturn]] static void rethrow_as_error();

  std::shared_ptr<FrameTransport> transport_;
  std::shared_ptr<Protocol> protocol_;
  wire::PeerLinkClient client_;
};

using Channels = std::vector<std::shared_ptr<Channel>>;

// Lets one thread interrupt another that is blocked in a connect or a call.
class Interrupt {
 public:
  WakeFd& wake() noexcept { return wake_; }
  // Registers a channel. After cancel(), interrupts the channel and returns false.
  bool attach(const std::shared_ptr<Channel>& channel);
  // Detaches all other channels.
  void keep_only(const Channels& channels);
  // Interrupts the attached channels. Channels attached later are not affected.
  void interrupt_attached();
  // Interrupts all current and future channels.
  void cancel();
  bool cancelled() const;

 private:
  WakeFd wake_;
  mutable std::mutex mutex_;
  bool cancelled_ = false;
  Channels attached_;
};

// A peer's address and the socket addresses that it resolves to.
class Remote {
 public:
  explicit Remote(Address address)
      : address_(std::move(address)), resolved_(address_.host, address_.port) {}
  const Address& address() const noexcept { return address_; }

  // Calls connect(const sdk::SocketAddress&) for each resolved address until one succeeds. That
  // address is tried first next time, because another service may be listening on an earlier one.
  // Waits at most `limit` for DNS. If all addresses fail, throws sdk::Error. A rejected handshake
  // takes precedence over a connection failure, because it is more informative.
  template <typename Connect>
  auto connect(std::chrono::milliseconds limit, Interrupt& interrupt, Connect&& connect) {
    const auto found = resolved_.find(limit, interrupt.wake().fd());
    if (found.addresses.empty()) {
      throw sdk::Error(KVS_E_UNREACHABLE, address_.text() + ": " + found.error);
    }
    std::exception_ptr failure, refusal, self;
    for (const sdk::SocketAddress& at : found.addresses) {
      try {
        auto connected = connect(at);
        resolved_.prefer(at);
        return connected;
      } catch (const Refused& why) {
        // END: the node dialled itself.  That must not hide another node with the same host name.
        std::exception_ptr& first = why.code() == KVS_E_END ? self : refusal;
        if (first == nullptr) first = std::current_exception();
      } catch (const sdk::Error& e) {
        if (failure == nullptr) failure = std::current_exception();
        if (e.code() == KVS_E_CANCELLED) break;
      }
    }
    if (refusal == nullptr) refusal = self;
    std::rethrow_exception(refusal != nullptr ? refusal : failure);
  }

 private:
  const Address address_;
  sdk::HostAddresses resolved_;
};

struct DialTarget {
  kvs_node_id id = 0;
  std::string host;  // as configured
  sdk::SocketAddress at;
  int32_t kind = 0;       // a lane or kStreamKind
  bool reloaded = false;  // see peer_link.thrift
};

// Connects, performs the handshakes of TLS and of the hosts, and has the host validate the
// response. Throws Refused if either side rejects the other, or sdk::Error for other failures.
std::shared_ptr<Channel> dial(Context& context, Interrupt& interrupt, const DialTarget& target,
                              uint64_t deadline_ns);

}  // namespace kvstore::transport_thrift
