// An event loop: one thread that owns many connections and never blocks.
//
// In each round, the loop waits for events. It then calls the channels that have events, the
// channels that were woken, and the channels whose timers have expired, in that order.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <set>
#include <span>
#include <string>
#include <thread>
#include <unordered_map>
#include <utility>
#include <vector>

#include <kvstore/sdk/host.hpp>

namespace kvstore::net {

class Channel;
class EventLoop;

inline constexpr uint64_t kNever = UINT64_MAX;

// The channels that other threads have woken. Outlives its loop, so that a late wake() is
// harmless.
class Inbox {
 public:
  Inbox();
  ~Inbox();
  Inbox(const Inbox&) = delete;
  Inbox& operator=(const Inbox&) = delete;

  // [any-thread] Queues a channel. Writes to the eventfd only if the loop is sleeping.
  void push(std::shared_ptr<Channel> channel);
  void interrupt();

  // ---- Called by the event loop
  int fd() const { return fd_; }
  // Marks the loop as sleeping. Returns false instead if the inbox is not empty.
  bool begin_sleep();
  void end_sleep() { sleeping_.store(false, std::memory_order_relaxed); }
  void take(std::vector<std::shared_ptr<Channel>>* channels);
  void close();

 private:
  const int fd_;
  std::atomic<bool> sleeping_{false};
  std::mutex mutex_;
  std::vector<std::shared_ptr<Channel>> channels_;  // each at most once
  bool closed_ = false;
};

// One descriptor on an event loop.
//
// Lifecycle: create the channel with make_shared and call wake(). The loop registers it and keeps
// it alive until the channel calls leave(). If the loop has stopped, the last owner destroys it.
//
// Concurrency: wake() is [any-thread]. All other methods run on the loop's thread.
class Channel : public std::enable_shared_from_this<Channel> {
 public:
  Channel(const Channel&) = delete;
  Channel& operator=(const Channel&) = delete;
  virtual ~Channel() = default;

  // Schedules a call to on_turn(). Calls made before it runs are coalesced.
  void wake();

  // Called for edge-triggered epoll `events`, after wake(), and at the time passed to set_due().
  virtual void on_turn(uint32_t events) = 0;
  // Called when the loop begins to stop. The channel should call leave() as soon as possible.
  virtual void on_stop() = 0;
  // The channel must call leave() before it returns.
  virtual void on_abort() = 0;

 protected:
  // The fd() of a channel that uses only wake() and set_due().
  static constexpr int kNoFd = -1;

  explicit Channel(EventLoop* loop);

  EventLoop& loop() const { return *loop_; }
  bool has_left() const { return state_ == State::kLeft; }
  // Unregisters the channel. Call it before closing the descriptor.
  void leave();
  // Schedules on_turn() for `due_ns`. kNever cancels the timer.
  void set_due(uint64_t due_ns);

 private:
  friend class EventLoop;
  friend class Inbox;
  enum class State : uint8_t { kNew, kOpen, kLeft };
  virtual int fd() const = 0;

  EventLoop* const loop_;
  const std::shared_ptr<Inbox> inbox_;
  std::atomic<bool> woken_{false};
  State state_ = State::kNew;
  uint64_t due_ns_ = kNever;
  // When the loop next checks due_ns_. Postponing due_ns_ does not change it, so most updates are
  // cheap.
  uint64_t timer_ns_ = kNever;
};

// Lifecycle: construct, start(), begin_stop(), join().
class EventLoop {
 public:
  // Maximum number of bytes that one channel may receive in a round.
  static constexpr size_t kReceiveBytes = 64 << 10;

  // `name` is the thread name.
  EventLoop(const sdk::Host& host, std::string name);
  ~EventLoop();
  EventLoop(const EventLoop&) = delete;
  EventLoop& operator=(const EventLoop&) = delete;

  // Calls `round_end` after each round, for example to flush the work that the channels have
  // queued.
  void start(std::function<void()> round_end = {});
  // Asks every channel to stop, and aborts those that remain after `grace_period`.
  void begin_stop(std::chrono::milliseconds grace_period);
  void join();

  // ---- [loop]

  // Returns the time at which the current round started.
  uint64_t now_ns() const { return now_ns_; }
  // Returns a receive buffer that all channels share.
  std::span<char> scratch() { return scratch_; }

 private:
  friend class Channel;
  void run(const std::function<void()>& round_end);
  int sleep_ms();
  void turn(const std::shared_ptr<Channel>& channel);
  void open(const std::shared_ptr<Channel>& channel);
  void fire_timers();
  void set_due(Channel* channel, uint64_t due_ns);
  void leave(Channel* channel);
  void stop_channels();
  template <typename Fn>
  void for_each(Fn&& fn);

  const sdk::Host host_;
  const std::string name_;
  const int epoll_fd_;
  const std::shared_ptr<Inbox> inbox_;
  std::thread thread_;
  std::atomic<uint64_t> grace_period_ns_{0};  // nonzero once a stop has been requested

  uint64_t now_ns_ = 0;  // this and the members below: loop thread only
  uint64_t abort_ns_ = kNever;
  std::vector<char> scratch_;
  std::unordered_map<Channel*, std::shared_ptr<Channel>> channels_;
  std::vector<std::shared_ptr<Channel>> left_;  // kept for this round; events may refer to them
  std::set<std::pair<uint64_t, Channel*>> timers_;
};

}  // namespace kvstore::net
