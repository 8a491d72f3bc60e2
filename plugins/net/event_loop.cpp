#include "net/event_loop.hpp"

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstring>

#include <kvstore/sdk/guard.hpp>

#include <pthread.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

namespace kvstore::net {
namespace {

constexpr int kEventsAtOnce = 256;
constexpr uint64_t kNsPerMs = 1'000'000;

}  // namespace

Inbox::Inbox() : fd_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {}

Inbox::~Inbox() {
  ::close(fd_);
}

void Inbox::push(std::shared_ptr<Channel> channel) {
  {
    std::lock_guard lock(mutex_);
    if (closed_) return;
    channels_.push_back(std::move(channel));
    if (!sleeping_.exchange(false, std::memory_order_relaxed)) return;
  }
  // Signal outside the lock, because the loop takes it as soon as it wakes.
  interrupt();
}

void Inbox::interrupt() {
  const uint64_t one = 1;
  static_cast<void>(!::write(fd_, &one, sizeof one));
}

bool Inbox::begin_sleep() {
  std::lock_guard lock(mutex_);
  if (!channels_.empty()) return false;
  sleeping_.store(true, std::memory_order_relaxed);
  return true;
}

void Inbox::take(std::vector<std::shared_ptr<Channel>>* channels) {
  std::lock_guard lock(mutex_);
  channels->swap(channels_);
}

void Inbox::close() {
  std::vector<std::shared_ptr<Channel>> unread;
  std::lock_guard lock(mutex_);
  closed_ = true;
  unread.swap(channels_);
}

Channel::Channel(EventLoop* loop) : loop_(loop), inbox_(loop->inbox_) {}

void Channel::wake() {
  if (!woken_.exchange(true)) inbox_->push(shared_from_this());
}

void Channel::leave() {
  loop_->leave(this);
}

void Channel::set_due(uint64_t due_ns) {
  if (!has_left()) loop_->set_due(this, due_ns);
}

EventLoop::EventLoop(const sdk::Host& host, std::string name)
    : host_(host),
      name_(std::move(name)),
      epoll_fd_(::epoll_create1(EPOLL_CLOEXEC)),
      inbox_(std::make_shared<Inbox>()),
      scratch_(kReceiveBytes) {
  epoll_event event{};
  // Edge-triggered, so the counter need not be read.
  event.events = EPOLLIN | EPOLLET;
  if (epoll_fd_ < 0 || inbox_->fd() < 0 ||
      ::epoll_ctl(epoll_fd_, EPOLL_CTL_ADD, inbox_->fd(), &event) != 0) {
    throw sdk::Error(KVS_E_IO,
                     std::string("cannot create an epoll instance: ") + std::strerror(errno));
  }
}

EventLoop::~EventLoop() {
  begin_stop(std::chrono::milliseconds(0));
  join();
  inbox_->close();
  ::close(epoll_fd_);
}

void EventLoop::start(std::function<void()> round_end) {
  thread_ = std::thread([this, round_end = std::move(round_end)] { run(round_end); });
  ::pthread_setname_np(thread_.native_handle(), name_.c_str());
}

void EventLoop::begin_stop(std::chrono::milliseconds grace_period) {
  uint64_t running = 0;
  const auto ns = static_cast<uint64_t>(grace_period.count()) * kNsPerMs + 1;
  if (grace_period_ns_.compare_exchange_strong(running, ns)) inbox_->interrupt();
}

void EventLoop::join() {
  if (thread_.joinable()) thread_.join();
}

void EventLoop::run(const std::function<void()>& round_end) {
  epoll_event events[kEventsAtOnce];
  std::vector<std::shared_ptr<Channel>> woken;
  while (abort_ns_ == kNever || !channels_.empty()) {
    const int n = ::epoll_wait(epoll_fd_, events, kEventsAtOnce, sleep_ms());
    inbox_->end_sleep();
    now_ns_ = host_.now_ns();
    for (int i = 0; i < n; ++i) {
      auto* channel = static_cast<Channel*>(events[i].data.ptr);
      if (channel != nullptr && !channel->has_left()) channel->on_turn(events[i].events);
    }
    inbox_->take(&woken);
    for (const std::shared_ptr<Channel>& channel : woken) turn(channel);
    woken.clear();
    fire_timers();
    if (grace_period_ns_.load(std::memory_order_relaxed) != 0) stop_channels();
    left_.clear();
    if (round_end) round_end();
  }
  inbox_->close();
}

int EventLoop::sleep_ms() {
  if (!inbox_->begin_sleep()) return 0;
  const uint64_t due_ns = std::min(timers_.empty() ? kNever : timers_.begin()->first, abort_ns_);
  if (due_ns == kNever) return -1;
  const uint64_t now_ns = host_.now_ns();
  if (due_ns <= now_ns) return 0;
  return static_cast<int>(std::min<uint64_t>((due_ns - now_ns) / kNsPerMs + 1, INT_MAX));
}

void EventLoop::turn(const std::shared_ptr<Channel>& channel) {
  // Clear the flag first, so that any later wake() schedules another turn.
  channel->woken_.store(false);
  if (channel->state_ == Channel::State::kNew) open(channel);
  if (!channel->has_left()) channel->on_turn(0);
}

void EventLoop::open(const std::shared_ptr<Channel>& channel) {
  channel->state_ = Channel::State::kOpen;
  channels_.emplace(channel.get(), channel);
  epoll_event event{};
  event.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET;
  event.data.ptr = channel.get();
  const int fd = channel->fd();
  if (fd != Channel::kNoFd && ::epoll_ctl(epoll_fd_, EPOLL_CTL_ADD, fd, &event) != 0) {
    channel->on_abort();
  }
  if (abort_ns_ != kNever && !channel->has_left()) channel->on_stop();
}

void EventLoop::set_due(Channel* channel, uint64_t due_ns) {
  channel->due_ns_ = due_ns;
  if (due_ns >= channel->timer_ns_) return;
  if (channel->timer_ns_ != kNever) timers_.erase({channel->timer_ns_, channel});
  channel->timer_ns_ = due_ns;
  timers_.emplace(due_ns, channel);
}

void EventLoop::fire_timers() {
  while (!timers_.empty() && timers_.begin()->first <= now_ns_) {
    Channel* channel = timers_.begin()->second;
    timers_.erase(timers_.begin());
    channel->timer_ns_ = kNever;
    if (channel->due_ns_ > now_ns_) {
      set_due(channel, channel->due_ns_);
    } else {
      channel->due_ns_ = kNever;
      channel->on_turn(0);
    }
  }
}

void EventLoop::leave(Channel* channel) {
  channel->state_ = Channel::State::kLeft;
  if (channel->timer_ns_ != kNever) timers_.erase({channel->timer_ns_, channel});
  const auto at = channels_.find(channel);
  ::epoll_ctl(epoll_fd_, EPOLL_CTL_DEL, channel->fd(), nullptr);
  left_.push_back(std::move(at->second));
  channels_.erase(at);
}

// Iterates over a copy, because channels may leave during the iteration.
template <typename Fn>
void EventLoop::for_each(Fn&& fn) {
  std::vector<std::shared_ptr<Channel>> all;
  for (const auto& [raw, channel] : channels_) all.push_back(channel);
  for (const std::shared_ptr<Channel>& channel : all) {
    if (!channel->has_left()) fn(*channel);
  }
}

void EventLoop::stop_channels() {
  if (abort_ns_ == kNever) {
    abort_ns_ = now_ns_ + grace_period_ns_.load(std::memory_order_relaxed);
    for_each([](Channel& channel) { channel.on_stop(); });
  } else if (now_ns_ >= abort_ns_) {
    for_each([](Channel& channel) { channel.on_abort(); });
  }
}

}  // namespace kvstore::net
