// State shared within a transport instance: settings, the host, its callbacks and counters.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>

#include <kvstore/abi/transport.h>
#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/host.hpp>
#include <kvstore/sdk/slice.hpp>
#include <kvstore/sdk/tls.hpp>

#include "settings.hpp"

namespace kvstore::transport_thrift {

inline constexpr int32_t kProtocolVersion = 1;
inline constexpr int32_t kStreamKind = 255;  // lanes use their own number

// Thrown when the local or the remote host rejects a handshake or a certificate.
class Refused : public sdk::Error {
 public:
  using sdk::Error::Error;
  uint32_t event_kind = KVS_PEER_REJECTED;  // the event reported to the dialling host
};

// Validates a status received from another node, so that the host never sees an undefined value.
inline kvs_status checked_status(int32_t status) {
  switch (status) {
    case KVS_OK:
    case KVS_E_INVALID:
    case KVS_E_UNSUPPORTED:
    case KVS_E_INCOMPATIBLE:
    case KVS_E_UNAUTHENTICATED:
    case KVS_E_DENIED:
    case KVS_E_NOT_FOUND:
    case KVS_E_END:
    case KVS_E_COMPACTED:
    case KVS_E_CONFLICT:
    case KVS_E_NOT_LEADER:
    case KVS_E_BUSY:
    case KVS_E_TIMEOUT:
    case KVS_E_UNREACHABLE:
    case KVS_E_INDETERMINATE:
    case KVS_E_CANCELLED:
    case KVS_E_CLOSED:
    case KVS_E_NO_MEMORY:
    case KVS_E_NO_SPACE:
    case KVS_E_IO:
    case KVS_E_CORRUPT:
    case KVS_E_INTERNAL:
      return status;
    default:
      return KVS_E_INCOMPATIBLE;
  }
}

struct Counters {
  std::atomic<uint64_t> messages_sent{0}, messages_received{0};
  std::atomic<uint64_t> frames_sent{0}, frames_received{0};
  std::atomic<uint64_t> bytes_sent{0}, bytes_received{0};
  std::atomic<uint64_t> frames_sent_directly{0};  // without a sender thread
  std::atomic<uint64_t> messages_dropped{0};      // accepted, then dropped with their session
  std::atomic<uint64_t> sends_refused{0};         // BUSY
  std::atomic<uint64_t> sessions{0};              // sessions started
  std::atomic<uint64_t> renewals{0};            // sessions moved to new connections after a reload
  std::atomic<uint64_t> handshakes_refused{0};  // on either side
  std::atomic<uint64_t> connections_closed{0};  // incoming: bad frame, handshake timeout, limit
};

class Context {
 public:
  Context(const kvs_host* raw_host, const kvs_transport_options& options)
      : host(raw_host),
        settings(Settings::read(options)),
        events(sdk::copy_options(options.events)),
        tls(raw_host, KVS_TLS_PEERS),
        handshake_(checked(options.handshake)) {}

  std::string handshake() const {
    std::lock_guard lock(mutex_);
    return handshake_;
  }
  void set_handshake(const kvs_slice& handshake) {
    std::string next = checked(handshake);
    std::lock_guard lock(mutex_);
    handshake_ = std::move(next);
  }

  uint64_t deadline_in(uint64_t ms) const noexcept { return host.now_ns() + ms * 1'000'000; }

  // Returns a number that changes whenever the host reloads its certificates; 0 without TLS.
  uint64_t tls_generation() const noexcept {
    if (tls.mode() == KVS_TLS_OFF) return 0;
    const auto* table =
        static_cast<const kvs_tls*>(host.raw()->get_extension(host.raw(), KVS_TLS_ID));
    const auto read = [](void* out, const kvs_tls_material* material) noexcept -> kvs_status {
      *static_cast<uint64_t*>(out) = material->generation;
      return KVS_OK;
    };
    uint64_t generation = 0;
    const kvs_status status =
        table->material(table->ctx, KVS_TLS_PEERS, read, &generation, nullptr);
    return status == KVS_OK ? generation : 0;
  }

  // Logs a problem that unknown peers can trigger. Logs at most one warning per second, and the
  // same reason once every ten minutes. The rest is logged at DEBUG level.
  void complain(const std::string& what, const std::string& why) {
    host.log(should_warn(why) ? KVS_LEVEL_WARN : KVS_LEVEL_DEBUG, what + ": " + why);
  }

  // Has the host validate a handshake, and returns the peer's id. Throws Refused with the host's
  // message. `principal` is empty for a plain connection.
  kvs_node_id validate_handshake(bool incoming, kvs_node_id dialed, const std::string& remote,
                                 const std::string& remote_address, const std::string& principal) {
    if (remote.size() > kHandshakeBytesMax) {
      throw Refused(KVS_E_INVALID, "the handshake is larger than " +
                                       std::to_string(kHandshakeBytesMax) + " bytes");
    }
    kvs_handshake h{};
    h.struct_size = sizeof h;
    h.incoming = incoming ? 1 : 0;
    h.dialed = dialed;
    h.remote = sdk::slice(remote);
    h.remote_address = sdk::slice(remote_address);
    h.principal = sdk::slice(principal);
    kvs_node_id peer = dialed;
    kvs_error err = sdk::make_error();
    kvs_status s = events.on_handshake(events.ctx, &h, &peer, &err);
    if (s != KVS_OK) throw Refused(s, err.message[0] != '\0' ? err.message : "refused by the host");
    if (peer == 0 || (!incoming && peer != dialed)) {
      host.log(KVS_LEVEL_HOST_BUG,
               "on_handshake accepted a connection but returned a missing or wrong peer id");
      throw Refused(KVS_E_INTERNAL, "the host accepted the handshake without identifying the peer");
    }
    if (tls.mode() == KVS_TLS_REQUIRED && principal.empty()) {
      host.log(KVS_LEVEL_HOST_BUG, "on_handshake accepted a peer without the required certificate");
      throw Refused(KVS_E_UNAUTHENTICATED, "a node certificate is required");
    }
    return peer;
  }

  const sdk::Host host;
  const Settings settings;
  const kvs_transport_events events;
  const sdk::Tls tls;
  Counters counters;
  std::atomic<uint64_t> next_session{1};
  std::atomic<uint32_t> incoming_streams{0};

 private:
  static std::string checked(const kvs_slice& handshake) {
    if (handshake.len > kHandshakeBytesMax) {
      throw sdk::Error(KVS_E_INVALID, "handshake: " + std::to_string(handshake.len) +
                                          " bytes, the limit is " +
                                          std::to_string(kHandshakeBytesMax));
    }
    return std::string(sdk::view(handshake));
  }

  bool should_warn(const std::string& reason) {
    constexpr uint64_t kSecondNs = 1'000'000'000, kAgainNs = 600 * kSecondNs;
    constexpr size_t kReasonsMax = 64;
    const uint64_t now_ns = host.now_ns();
    std::lock_guard lock(mutex_);
    if (last_complaint_ns_ != 0 && now_ns - last_complaint_ns_ < kSecondNs) return false;
    if (complaints_.size() >= kReasonsMax) complaints_.clear();
    const auto [known, is_new] = complaints_.try_emplace(reason, now_ns);
    if (!is_new && now_ns - known->second < kAgainNs) return false;
    last_complaint_ns_ = known->second = now_ns;
    return true;
  }

  mutable std::mutex mutex_;
  std::string handshake_;
  uint64_t last_complaint_ns_ = 0;
  std::map<std::string, uint64_t> complaints_;  // when each reason was logged last
};

}  // namespace kvstore::transport_thrift
