// The objects behind the transport proxy's handles (internal to the proxy).
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <unordered_map>

#include <kvstore/abi/transport.h>

#include "plugin/checked_instance.hpp"

namespace kvstore::plugin::checked_transport {

inline constexpr uint64_t kHandshakeBytesMax = 4096;
inline constexpr uint64_t kChunkBytesMax = (1 << 20) + (64 << 10);

struct CheckedTransport;

// An outgoing message and the host's function to release it.
struct TxTicket {
  void* owner = nullptr;
  void (*release)(void* owner) KVS_NOEXCEPT = nullptr;
  bool sending = true;    // inside send(): whether it is accepted is not known yet
  bool released = false;  // while sending
};

// An incoming stream.
struct RxTicket {
  CheckedTransport* transport = nullptr;
  kvs_rx_stream host{};
};

// Issues the numbers that the plugin gets instead of host pointers. They are never reused, so a
// double release is detected even if the memory has been reused. There is one Tickets object per
// transport; the upper bits of a ticket hold the transport's number.
class Tickets {
 public:
  explicit Tickets(CheckedTransport* transport);
  ~Tickets();
  Tickets(const Tickets&) = delete;
  Tickets& operator=(const Tickets&) = delete;

  void* issue_message(void* owner, void (*release)(void*) KVS_NOEXCEPT);
  // Call after send(). An accepted message stays outstanding until it is released. Returns false if
  // the plugin released a message that it rejected.
  bool settle_message(void* ticket, bool accepted);
  size_t messages_out();

  void* issue_stream(const kvs_rx_stream& host);
  size_t streams_in();

  // The release function given to the plugin.
  static void release_message(void* ticket) KVS_NOEXCEPT;
  // Returns the ticket's stream, and ends it if `last` is set. If it has already ended, reports a
  // plugin bug and returns nullptr.
  static std::shared_ptr<RxTicket> stream(void* ticket, const char* call, bool last);

 private:
  void* next_ticket();
  void report(const char* call, const char* what);

  CheckedTransport* const transport_;
  const uint64_t number_;
  std::mutex mutex_;  // guards the fields below
  uint64_t next_ = 1;
  std::unordered_map<void*, TxTicket> messages_;
  std::unordered_map<void*, std::shared_ptr<RxTicket>> streams_;
};

struct CheckedTransport : CheckedInstance<CheckedTransport, kvs_transport_api, kvs_transport> {
  CheckedTransport(const kvs_transport_api* t, const Contract& c) : CheckedInstance(t, c) {}

  const kvs_transport_events* host_events = nullptr;
  kvs_transport_events events{};  // the proxy's table, given to the plugin; legal while running
  uint64_t message_bytes_max = 0;
  Tickets tickets{this};
  std::mutex mutex;                          // guards sessions
  std::map<kvs_node_id, uint64_t> sessions;  // the newest session of each peer
};

// The transport whose send() is running on this thread. It must not call back into the host.
inline thread_local const CheckedTransport* t_sending = nullptr;

// Returns the checking event table for the plugin (checked_events.cpp).
kvs_transport_events make_events(CheckedTransport* transport);

}  // namespace kvstore::plugin::checked_transport
