// The outgoing queue for one lane of one peer, and the thread that sends its messages.
//
// On an idle CONTROL or LOG lane, send() writes small batches itself, without blocking. The
// thread sends everything else, including the rest of a frame that the socket did not accept.
// Messages queued during one write form the next frame. Batching uses no timers.
//
// Lifecycle: start(), one open() and close() for each session, then stop().
//
// Concurrency: send() may be called on any thread. The owning Peer calls the other methods, on its
// link thread or during startup and shutdown. The lane's lock gives the channel, and thus its TLS
// session, to one thread at a time.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <span>
#include <thread>
#include <vector>

#include "channel.hpp"
#include "context.hpp"

namespace kvstore::transport_thrift {

class Lane {
 public:
  // on_failed reports a broken connection. on_writable reports free space in a queue that had
  // rejected a message. Both run on the lane's thread, without its lock.
  struct Callbacks {
    std::function<void()> on_failed;
    std::function<void(uint64_t session, uint32_t lane)> on_writable;
  };

  Lane(Context& context, uint32_t lane, Callbacks callbacks)
      : context_(context), lane_(lane), callbacks_(std::move(callbacks)) {}

  void start();
  // Joins the thread. The lane must be closed. Must not be called on the lane's own thread.
  void stop();

  void open(std::shared_ptr<Channel> channel, uint64_t session);
  // Releases all queued messages, and waits for the sender to release those that it is writing. The
  // channel must already have been interrupted. Idempotent.
  void close();

  // Waits until the channel is unused and holds no partial frame. Messages are queued until
  // resume(), which continues the session on `channel`, or until close().
  void pause();
  void resume(std::shared_ptr<Channel> channel);

  // See kvs_transport_api::send.
  kvs_status send(const kvs_tx_message* m, uint32_t n, uint32_t* accepted, kvs_error* err);
  uint64_t queued_bytes() const;
  // Returns true if a write failed in the current session.
  bool failed() const;

 private:
  using Messages = std::vector<QueuedMessage>;

  void run();
  bool has_work() const;
  bool send_directly();
  bool write_all(Channel& channel, std::span<const QueuedMessage> messages, size_t encoded_count);
  void count_sent(std::span<const QueuedMessage> frame);
  void account_written(uint64_t bytes);
  kvs_status take(const kvs_tx_message& m, kvs_error* err);

  Context& context_;
  const uint32_t lane_;
  const Callbacks callbacks_;

  mutable std::mutex mutex_;
  std::condition_variable work_;
  std::condition_variable idle_;
  Messages queue_;
  size_t encoded_count_ =
      0;  // leading messages of queue_ that are in the channel's unflushed frame
  std::shared_ptr<Channel> channel_;  // null: no session
  uint64_t session_ = 0;
  uint64_t bytes_ = 0;    // total cost of the messages queued or being written
  bool writing_ = false;  // the thread is using the channel
  bool paused_ = false;
  bool failed_ = false;
  bool owes_writable_ = false;
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace kvstore::transport_thrift
