// An event loop on Boost.Asio: one thread that owns many connections and never blocks.
//
// Only event_loop.cpp includes Asio, whose headers are slow to compile.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <thread>
#include <unordered_set>
#include <vector>

#include <kvstore/sdk/host.hpp>

namespace boost::asio {
class io_context;
}  // namespace boost::asio

namespace kvstore::net {

class EventLoop;

inline constexpr uint64_t kNever = UINT64_MAX;
inline constexpr uint64_t kNsPerMs = 1'000'000;

// The events of a descriptor, as bits.
enum Event : uint32_t { kReadable = 1, kWritable = 2, kBroken = 4 };

// One descriptor on an event loop, with a timer.
//
// Lifecycle: create the channel with make_shared and pass it to EventLoop::add(). The loop keeps it
// alive until the channel calls leave().
//
// Concurrency: wake() is [any-thread], even after the loop is destroyed. All other methods run on
// the loop's thread.
class Channel : public std::enable_shared_from_this<Channel> {
 public:
  Channel(const Channel&) = delete;
  Channel& operator=(const Channel&) = delete;
  virtual ~Channel();

  // Schedules a call to on_turn(). Calls made before it runs are coalesced.
  void wake();

  // Called for an event of wait_for(), after wake(), and at the time passed to set_due().
  virtual void on_turn(uint32_t events) = 0;
  // Called when the loop begins to stop. The channel should call leave() as soon as possible.
  virtual void on_stop() = 0;
  // Called after the grace period. The channel must not wait for a client any longer.
  virtual void on_abort() = 0;

 protected:
  // The fd() of a channel that uses only wake() and set_due().
  static constexpr int kNoFd = -1;

  explicit Channel(EventLoop* loop);

  EventLoop& loop() const { return *loop_; }
  bool has_left() const { return has_left_; }
  // Unregisters the channel. Call it before closing the descriptor.
  void leave();
  // Schedules one on_turn() for the time when the event's condition holds, which may be now.
  void wait_for(Event event);
  // Schedules on_turn() for `due_ns`. kNever cancels the timer.
  void set_due(uint64_t due_ns);

 private:
  friend class EventLoop;
  struct Io;
  virtual int fd() const = 0;
  void turn(uint32_t events);
  void on_timer();

  EventLoop* const loop_;
  const std::unique_ptr<Io> io_;
  std::atomic<bool> is_woken_{false};
  bool has_left_ = false;
  uint32_t awaited_events_ = 0;
  uint64_t due_ns_ = kNever;
  // When the timer expires. Postponing due_ns_ does not change it, so most updates are cheap.
  uint64_t timer_ns_ = kNever;
};

// Lifecycle: construct, start(), begin_stop(), join().
class EventLoop {
 public:
  // Maximum number of bytes that one channel may receive in a turn.
  static constexpr size_t kReceiveBytes = 64 << 10;

  // `name` is the thread name. Throws sdk::Error if there are no file descriptors.
  EventLoop(const sdk::Host& host, std::string name);
  ~EventLoop();
  EventLoop(const EventLoop&) = delete;
  EventLoop& operator=(const EventLoop&) = delete;

  // `after_turn` runs after each turn of a channel.
  void start(std::function<void()> after_turn = {});
  // Asks every channel to stop, and aborts those that remain after `grace_period`. The thread ends
  // when all have left.
  void begin_stop(std::chrono::milliseconds grace_period);
  void join();
  // [any-thread] Runs `fn` on the loop, unless that ends first.
  void post(std::function<void()> fn);

  // ---- [loop], or before start()

  // Registers the channel, and schedules its first turn.
  void add(const std::shared_ptr<Channel>& channel);
  // Returns the time at which the current turn started.
  uint64_t now_ns() const { return now_ns_; }
  // Returns a receive buffer that all channels share.
  std::span<char> scratch() { return scratch_; }

 private:
  friend class Channel;
  void notify_channels(void (Channel::*notify)());
  void end_if_empty();

  const sdk::Host host_;
  const std::string name_;
  const std::shared_ptr<boost::asio::io_context> context_;  // shared, so that wake() may be late
  std::thread thread_;

  std::function<void()> after_turn_;  // this and the members below: loop thread only
  uint64_t now_ns_ = 0;
  bool is_stopping_ = false;
  std::vector<char> scratch_;
  std::unordered_set<std::shared_ptr<Channel>> channels_;
};

}  // namespace kvstore::net
