// A configurable host with one transport instance.  It records every callback, and fails the case
// on a violation that it can detect alone, such as a double release or an event after stop().
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "kit/kit.hpp"
#include "kit/wait.hpp"

namespace kvstore::check::transport {

// No transport listens here.
inline constexpr const char* kUnreachableAddress = "127.0.0.1:1";
inline constexpr kvs_node_id kProvisionalBit = 1ull << 63;

struct Event {
  uint32_t kind;
  kvs_node_id peer;
  uint64_t session;
  kvs_status why;
  uint32_t lane;
  std::string message;
};

struct SeenHandshake {
  bool incoming;
  kvs_node_id dialed;
  kvs_node_id peer_before;  // what *peer held when on_handshake was called
  std::string remote;
  std::string remote_address;
  bool covers_principal;
  std::string principal;
};

// The outcome of one incoming stream.
struct Received {
  std::string header;
  kvs_node_id from = 0;
  uint64_t total = 0;
  std::atomic<uint64_t> bytes{0};
  std::atomic<uint64_t> checksum{0};
  std::atomic<int> finished{0};
  std::atomic<int> aborted{0};
  std::atomic<kvs_status> why{KVS_OK};
  std::function<kvs_status(const std::string& chunk)> on_write;
  std::function<kvs_status()> on_finish;
};

// Creates messages for a transport, and counts their releases.  [any-thread]
class Outbox {
 public:
  // Valid until the outbox is destroyed.  Each part becomes one slice.
  kvs_tx_message make(std::vector<std::string> parts);
  uint64_t made() const { return made_.load(); }
  uint64_t released() const { return released_.load(); }

 private:
  struct Item {
    Outbox* outbox = nullptr;
    std::vector<std::string> bytes;
    std::vector<kvs_slice> parts;
    std::atomic<bool> released{false};
  };
  static void release(void* owner) noexcept;
  std::mutex mutex_;
  std::deque<Item> items_;
  std::atomic<uint64_t> made_{0}, released_{0};
};

struct NodeOptions {
  kvs_node_id id = 1;
  uint64_t lane_queue_bytes_max = 4 << 20;
  uint64_t message_bytes_max = 1 << 20;
  std::string listen = "127.0.0.1:0";
  uint32_t flags = 0;
};

// Unless they return a status, the functions fail the case if the plugin reports an error.
// Concurrency: [any-thread], except for opening, starting and stopping.
class Node {
 public:
  // Opens the plugin under test.
  Node(Context& context, NodeOptions options, bool start = true);
  // Does not open an instance: call open() or try_open() next.
  Node(const kvs_transport_api& table, NodeOptions options);
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;
  ~Node();

  // ---- the instance
  const kvs_transport_api& api;
  kvs_transport* raw() const { return transport_; }
  kvs_node_id id() const { return options_.id; }
  kvs_status try_open(const Trial& trial);
  void open(const std::string& config);
  kvs_status try_start(kvs_error* err);
  void start();
  void stop();
  std::string address() const;
  void set_handshake(const std::string& handshake);

  // ---- peers
  kvs_status try_set_peer(kvs_node_id id, const std::string& address, uint32_t flags = 0,
                          kvs_error* err = nullptr);
  void set_peer(kvs_node_id id, const std::string& address);
  void set_peer(const Node& other) { set_peer(other.id(), other.address()); }
  kvs_status remove_peer(kvs_node_id id);
  // Whether the peer's latest CONNECTED or DISCONNECTED event is CONNECTED.
  bool is_connected(kvs_node_id peer) const;
  void await_connected(kvs_node_id peer) const;
  // Sets the peer and waits for the connection.
  void connect(const Node& other);
  // Waits until there have been `count` events of this kind, and returns them all.
  std::vector<Event> await_events(uint32_t kind, size_t count = 1) const;

  // ---- messages
  struct Sent {
    kvs_status status;
    uint32_t accepted;
  };
  // Calls send(), and checks that *accepted agrees with the status.
  Sent send_array(kvs_node_id to, uint32_t lane, const kvs_tx_message* messages, uint32_t n);
  // Sends one message.  Releases it if it is refused.
  kvs_status send(kvs_node_id to, uint32_t lane, const std::string& text);
  // Retries while the lane is full.
  void send_all(kvs_node_id to, uint32_t lane, const std::vector<kvs_tx_message>& messages);
  void send_surely(kvs_node_id to, uint32_t lane, const std::string& text);
  // Sends one message and waits until it has arrived.
  void deliver(const Node& to, uint32_t lane, const std::string& text);
  // Waits until exactly `count` messages have arrived.  The time limit applies to each message.
  void await_messages(kvs_node_id from, uint32_t lane, uint64_t count) const;
  void await_releases() const;
  // Fails unless every message has been released.  `when` is, for example, "stop() returned".
  void expect_released(const std::string& when) const;
  Outbox& outbox() { return outbox_; }

  // ---- recorded callbacks, returned as copies
  std::vector<Event> events(uint32_t kind = 0) const;
  std::vector<SeenHandshake> seen_handshakes() const;
  std::vector<std::string> received(kvs_node_id from, uint32_t lane) const;
  uint64_t received_count(kvs_node_id from, uint32_t lane) const;
  std::vector<std::shared_ptr<Received>> streams() const;

  // ---- behaviour; set it while no callback can run
  std::function<kvs_status(const kvs_handshake&, std::string* why)> validator;
  std::function<kvs_status(Received&)> accept_stream;
  bool keep_messages = true;
  // A closed gate blocks on_messages for that lane, like a peer whose process is paused.
  void close_gate(uint32_t lane);
  void open_gate(uint32_t lane);

 private:
  static void on_messages(void* ctx, const kvs_rx_message* m, uint32_t n) noexcept;
  static void process_messages(void* ctx, const kvs_rx_message* m, uint32_t n) noexcept;
  static void on_peer(void* ctx, const kvs_peer_event* e) noexcept;
  static kvs_status on_handshake(void* ctx, const kvs_handshake* h, kvs_node_id* peer,
                                 kvs_error* err) noexcept;
  static kvs_status on_stream(void* ctx, const kvs_stream_info* info, kvs_rx_stream* out) noexcept;
  // Returns the node, after checking that the callback is allowed now.
  static Node& called(void* ctx, const char* callback);

  const NodeOptions options_;
  const kvs_transport_events events_table_;
  kvs_transport* transport_ = nullptr;
  std::atomic<bool> running_{false};  // from the call of start() to the return of stop()
  Outbox outbox_;

  mutable std::mutex mutex_;  // guards the members below
  mutable std::condition_variable changed_;
  std::vector<Event> events_;
  std::vector<SeenHandshake> seen_handshakes_;
  std::map<std::pair<kvs_node_id, uint32_t>, std::vector<std::string>> received_;
  mutable std::map<std::pair<kvs_node_id, uint32_t>, uint64_t> received_count_;
  std::vector<std::shared_ptr<Received>> streams_;
  std::set<uint32_t> closed_gates_;
};

// Returns the handshake that a Node with this id sends.
std::string handshake_of(kvs_node_id id);

// Two nodes, 1 and 2, that are connected in both directions.
struct Pair {
  explicit Pair(Context& context, const NodeOptions& options = {});
  Node a;
  Node b;
};

}  // namespace kvstore::check::transport
