// A known peer: its address, its link thread and its three lanes.
//
// The link thread connects the lanes in order. When all three are up, a session begins (CONNECTED)
// and the thread monitors their sockets. The session ends (DISCONNECTED) when a socket closes, a
// write fails or the address changes. The thread then reconnects after a backoff.
//
// When either node has reloaded its certificates, the link thread moves the session to new
// connections. The host sees no event, and messages stay in order.
//
// The link thread emits all of the peer's events, in order, except WRITABLE. A lane's thread emits
// that one during the session.
#pragma once

#include <array>
#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "channel.hpp"
#include "context.hpp"
#include "lane.hpp"

namespace kvstore::transport_thrift {

class Peer {
 public:
  Peer(Context& context, kvs_node_id id, std::shared_ptr<Remote> remote);
  ~Peer();  // calls close() and join()

  void start();
  void set_remote(std::shared_ptr<Remote> remote);
  std::shared_ptr<Remote> remote() const;
  // Ends the current backoff. Called when the peer is known to be up. `reloaded` is true if it has
  // new certificates.
  void poke(bool reloaded);

  // After it returns, no more events are emitted and all messages have been released. Idempotent.
  // Must not be called from a callback.
  void close();
  void join();
  bool finished() const noexcept { return finished_.load(std::memory_order_acquire); }

  kvs_status send(uint32_t lane, const kvs_tx_message* m, uint32_t n, uint32_t* accepted,
                  kvs_error* err) {
    return lanes_[lane]->send(m, n, accepted, err);
  }

  struct Status {
    uint64_t session = 0;  // 0: not connected
    std::array<uint64_t, KVS_LANE_COUNT> queued_bytes{};
    std::string trouble;  // why the last attempt failed
  };
  Status status() const;

 private:
  void run();
  bool dial_lanes(Channels* channels);
  Channels dial_lanes_at(const std::string& host, const sdk::SocketAddress& at);
  void report_refused(const Refused& why);
  void report_connect_failure(const std::string& why, bool is_tls = false);
  void serve(Channels channels);
  kvs_status watch(Channels* channels);
  bool renew(Channels* channels);
  void back_off();
  bool begin_session();
  bool closed() const;
  void emit(uint32_t kind, uint64_t session, kvs_status why, uint32_t lane,
            const std::string& message);

  Context& context_;
  const kvs_node_id id_;
  Interrupt interrupt_;
  std::array<std::unique_ptr<Lane>, KVS_LANE_COUNT> lanes_;

  mutable std::mutex mutex_;
  std::condition_variable quiet_;
  std::shared_ptr<Remote> remote_;
  bool redial_ = false;  // the address changed
  bool backing_off_ = false;
  bool poked_ = false;
  bool closed_ = false;
  uint32_t emitting_ = 0;
  uint64_t session_ = 0;  // not 0 while the link thread opens, uses or closes the lanes
  std::string trouble_;

  // Link thread only.
  uint32_t backoff_ms_ = 0;
  std::string last_refusal_;
  DialTarget reached_;       // where the lanes were last connected
  uint64_t tls_generation_;  // of this node's certificates at that time

  std::atomic<bool> renewal_due_{false};
  std::atomic<bool> finished_{false};
  std::thread thread_;
};

}  // namespace kvstore::transport_thrift
