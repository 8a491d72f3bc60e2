#include "runtime/replica/raft_thread.hpp"

#include <chrono>
#include <iterator>
#include <mutex>
#include <thread>
#include <utility>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <pthread.h>

namespace kvstore::node::runtime {

struct RaftThread::Impl {
  explicit Impl(uint64_t tick) : tick_ms(tick), loop(1) {}

  struct Inbox {
    std::vector<std::function<void()>> work;
    std::vector<IncomingMessage> messages;
    std::vector<ProposalPtr> proposals;
    std::vector<ReadPtr> reads;
    std::vector<ControlPtr> controls;
  };

  // Adds to the inbox under the lock. Returns false if the thread has stopped.
  template <typename Fn>
  bool put(Fn fn, bool more = false) {
    bool wake = false;
    {
      std::lock_guard lock(mutex);
      if (stopped) return false;
      fn(&inbox);
      held = held || more;
      wake = !more && !std::exchange(armed, true);
    }
    if (wake) wake_loop();
    return true;
  }

  void end_calls() {
    {
      std::lock_guard lock(mutex);
      if (!held || std::exchange(armed, true)) return;
    }
    wake_loop();
  }

  void wake_loop() {
    boost::asio::post(loop, [this] {
      std::lock_guard lock(node_mutex);
      run_inbox();
    });
  }

  // The caller holds node_mutex.
  void run_inbox() {
    Inbox taken;
    {
      std::lock_guard lock(mutex);
      if (stopped) return;
      std::swap(taken, inbox);
      armed = held = false;
    }
    for (auto& work : taken.work) work();
    for (IncomingMessage& m : taken.messages) node->on_message(m.from, m.payload);
    if (!taken.proposals.empty()) node->submit(std::move(taken.proposals));
    if (!taken.reads.empty()) node->read(std::move(taken.reads));
    for (ControlPtr& c : taken.controls) node->control(std::move(c));
    finish_round();
  }

  void finish_round() {
    node->flush();
    if (after_flush) after_flush();
  }

  // A steady_timer would make Asio wait in epoll, which takes more system calls per wake-up.
  void run() {
    pthread_setname_np(pthread_self(), "kvs-raft");
    const auto guard = boost::asio::make_work_guard(loop);
    const std::chrono::milliseconds tick(tick_ms);
    for (auto next = std::chrono::steady_clock::now() + tick;; next += tick) {
      loop.run_until(next);
      if (loop.stopped()) return;
      std::lock_guard lock(node_mutex);
      run_inbox();  // the loop runs nothing if the tick was already due
      node->tick();
      finish_round();
      // Ticks missed during a stall or pause are skipped rather than run in a burst.
      if (const auto now = std::chrono::steady_clock::now(); next + tick < now) next = now;
    }
  }

  const uint64_t tick_ms;
  boost::asio::io_context loop;
  std::thread thread;
  std::mutex node_mutex;  // held during each round; precedes `mutex`
  Node* node = nullptr;
  std::function<void()> after_flush;
  std::mutex mutex;
  Inbox inbox;
  bool armed = false;  // the loop is scheduled to run the inbox
  bool held = false;   // there are calls that wait for end_calls()
  bool stopped = false;
};

RaftThread::RaftThread(uint64_t tick_ms) : impl_(std::make_unique<Impl>(tick_ms)) {}

RaftThread::~RaftThread() {
  stop();
}

void RaftThread::start(Node* node, std::function<void()> after_flush) {
  std::lock_guard lock(impl_->node_mutex);
  impl_->node = node;
  impl_->after_flush = std::move(after_flush);
  impl_->thread = std::thread([impl = impl_.get()] { impl->run(); });
}

void RaftThread::stop() {
  Impl::Inbox rest;
  {
    std::lock_guard lock(impl_->mutex);
    if (std::exchange(impl_->stopped, true)) return;
    std::swap(rest, impl_->inbox);
  }
  impl_->loop.stop();
  if (impl_->thread.joinable()) impl_->thread.join();
  std::lock_guard last_round(impl_->node_mutex);  // it may run on another thread
  for (ProposalPtr& p : rest.proposals) p->fail(Code::kClosed, "the node stopped", Committed::kNo);
  for (ReadPtr& r : rest.reads) r->fail(Code::kClosed, "the node stopped");
  for (ControlPtr& c : rest.controls) c->finish(Code::kClosed, "the node stopped");
}

void RaftThread::post(std::function<void()> work) {
  impl_->put([&](Impl::Inbox* inbox) { inbox->work.push_back(std::move(work)); });
}

void RaftThread::dispatch(std::function<void()> work) {
  std::unique_lock lock(impl_->node_mutex, std::try_to_lock);
  if (!lock || impl_->node == nullptr) return post(std::move(work));
  impl_->put([&](Impl::Inbox* inbox) { inbox->work.push_back(std::move(work)); }, /*more=*/true);
  impl_->run_inbox();
}

void RaftThread::post_messages(std::vector<IncomingMessage> messages) {
  impl_->put([&](Impl::Inbox* inbox) {
    inbox->messages.insert(inbox->messages.end(), std::make_move_iterator(messages.begin()),
                           std::make_move_iterator(messages.end()));
  });
}

void RaftThread::submit(ProposalPtr proposal, bool more) {
  bool taken = impl_->put(
      [&](Impl::Inbox* inbox) { inbox->proposals.push_back(std::move(proposal)); }, more);
  if (!taken) proposal->fail(Code::kClosed, "the node stopped", Committed::kNo);
}

void RaftThread::read(ReadPtr read, bool more) {
  bool taken =
      impl_->put([&](Impl::Inbox* inbox) { inbox->reads.push_back(std::move(read)); }, more);
  if (!taken) read->fail(Code::kClosed, "the node stopped");
}

void RaftThread::control(ControlPtr control, bool more) {
  bool taken =
      impl_->put([&](Impl::Inbox* inbox) { inbox->controls.push_back(std::move(control)); }, more);
  if (!taken) control->finish(Code::kClosed, "the node stopped");
}

void RaftThread::end_calls() {
  impl_->end_calls();
}

}  // namespace kvstore::node::runtime
