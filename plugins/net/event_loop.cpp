#include "net/event_loop.hpp"

#include <algorithm>
#include <utility>

#include <kvstore/sdk/guard.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <pthread.h>

namespace kvstore::net {

namespace asio = boost::asio;
using boost::system::error_code;

// Handlers refer to their channel weakly, because the channel shares the context that owns them.
struct Channel::Io {
  using Executor = asio::io_context::executor_type;  // faster than the polymorphic default
  using Clock = std::chrono::steady_clock;

  explicit Io(std::shared_ptr<asio::io_context> shared) : context(std::move(shared)) {}

  const std::shared_ptr<asio::io_context> context;
  asio::posix::basic_stream_descriptor<Executor> descriptor{*context};  // does not own it
  asio::basic_waitable_timer<Clock, asio::wait_traits<Clock>, Executor> timer{*context};
};

Channel::Channel(EventLoop* loop) : loop_(loop), io_(std::make_unique<Io>(loop->context_)) {}

Channel::~Channel() {
  io_->descriptor.release();
}

void Channel::wake() {
  if (is_woken_.exchange(true)) return;
  asio::post(*io_->context, [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (self == nullptr) return;
    // Clear the flag first, so that any later wake() schedules another turn.
    self->is_woken_.store(false);
    self->turn(0);
  });
}

void Channel::wait_for(Event event) {
  if (has_left_ || (awaited_events_ & event) != 0) return;
  awaited_events_ |= event;
  using Descriptor = asio::posix::descriptor_base;
  const auto type = event == kReadable   ? Descriptor::wait_read
                    : event == kWritable ? Descriptor::wait_write
                                         : Descriptor::wait_error;
  io_->descriptor.async_wait(type, [weak = weak_from_this(), event](const error_code& failed) {
    const auto self = weak.lock();
    if (self == nullptr) return;
    self->awaited_events_ &= ~event;
    self->turn(failed ? kBroken : event);
  });
}

void Channel::set_due(uint64_t due_ns) {
  due_ns_ = due_ns;
  if (has_left_ || due_ns >= timer_ns_) return;
  timer_ns_ = due_ns;
  // on_timer() starts the timer again, so a distant time need not fit into a duration.
  constexpr uint64_t kWaitNsMax = 3'600'000 * kNsPerMs;
  const uint64_t wait_ns = std::min(due_ns - std::min(due_ns, loop_->now_ns_), kWaitNsMax);
  // Whole milliseconds let nearby timers expire together.
  io_->timer.expires_after(std::chrono::milliseconds(wait_ns / kNsPerMs + 1));
  io_->timer.async_wait([weak = weak_from_this()](const error_code& cancelled) {
    if (const auto self = weak.lock(); self != nullptr && !cancelled) self->on_timer();
  });
}

void Channel::on_timer() {
  timer_ns_ = kNever;
  loop_->now_ns_ = loop_->host_.now_ns();
  if (due_ns_ > loop_->now_ns_) return set_due(due_ns_);
  due_ns_ = kNever;
  turn(0);
}

void Channel::turn(uint32_t events) {
  if (has_left_) return;
  loop_->now_ns_ = loop_->host_.now_ns();
  on_turn(events);
  if (loop_->after_turn_) loop_->after_turn_();
}

// The caller of each on_*() method keeps the channel alive.
void Channel::leave() {
  has_left_ = true;
  io_->timer.cancel();
  io_->descriptor.release();
  loop_->channels_.erase(shared_from_this());
  loop_->end_if_empty();
}

EventLoop::EventLoop(const sdk::Host& host, std::string name)
    : host_(host),
      name_(std::move(name)),
      context_(std::make_shared<asio::io_context>(/*concurrency_hint=*/1)),
      now_ns_(host.now_ns()),
      scratch_(kReceiveBytes) {
  try {
    const asio::steady_timer opens_descriptors(*context_);
  } catch (const boost::system::system_error& error) {
    throw sdk::Error(KVS_E_IO, std::string("cannot create an event loop: ") + error.what());
  }
}

EventLoop::~EventLoop() {
  begin_stop(std::chrono::milliseconds(0));
  join();
}

void EventLoop::start(std::function<void()> after_turn) {
  after_turn_ = std::move(after_turn);
  thread_ = std::thread([this] {
    const auto keeps_running = asio::make_work_guard(*context_);
    context_->run();
  });
  ::pthread_setname_np(thread_.native_handle(), name_.c_str());
}

void EventLoop::begin_stop(std::chrono::milliseconds grace_period) {
  if (!thread_.joinable()) return;
  post([this, grace_period] {
    if (std::exchange(is_stopping_, true)) return;
    notify_channels(&Channel::on_stop);
    const auto timer = std::make_shared<asio::steady_timer>(*context_, grace_period);
    timer->async_wait([this, timer](const error_code&) { notify_channels(&Channel::on_abort); });
  });
}

void EventLoop::join() {
  if (thread_.joinable()) thread_.join();
}

void EventLoop::post(std::function<void()> fn) {
  asio::post(*context_, std::move(fn));
}

void EventLoop::add(const std::shared_ptr<Channel>& channel) {
  channels_.insert(channel);
  error_code failed;
  if (channel->fd() != Channel::kNoFd) channel->io_->descriptor.assign(channel->fd(), failed);
  if (failed || is_stopping_) return channel->on_abort();
  channel->wake();
}

// Iterates over a copy, because channels may leave during the iteration.
void EventLoop::notify_channels(void (Channel::*notify)()) {
  now_ns_ = host_.now_ns();
  for (const auto& channel : std::vector(channels_.begin(), channels_.end())) {
    if (!channel->has_left_) (channel.get()->*notify)();
  }
  end_if_empty();
}

void EventLoop::end_if_empty() {
  if (is_stopping_ && channels_.empty()) context_->stop();
}

}  // namespace kvstore::net
