#include "runtime/raft_thread.hpp"

#include <iterator>
#include <mutex>
#include <string>
#include <utility>

#include "base/log_scope.hpp"

namespace kvstore::node::runtime {

struct RaftThread::Impl final : RaftLoop::Member, std::enable_shared_from_this<Impl> {
  explicit Impl(RaftLoop* on) : loop(on) {}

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
      (more ? held : due) = true;
      wake = !more && arm();
    }
    if (wake) wake_loop();
    return true;
  }

  // Returns true if the caller must wake the loop.  Requires `mutex`.
  bool arm() { return due && !running && !stopped && !std::exchange(armed, true); }

  void end_calls() {
    {
      std::lock_guard lock(mutex);
      due = due || held;
      if (!arm()) return;
    }
    wake_loop();
  }

  void run_calls() {
    {
      std::lock_guard lock(mutex);
      if (!held) return;
      due = true;
      if (running) return;
    }
    std::unique_lock lock(node_mutex, std::try_to_lock);
    if (!lock) return end_calls();
    // The threads that a round wakes often respond before it ends.  More rounds would keep the
    // caller from its own work.
    if (run_inbox()) run_inbox();
    end_rounds();
  }

  void wake_loop() {
    loop->post([self = shared_from_this()] { self->on_wake(); });
  }

  void on_wake() {
    std::lock_guard lock(node_mutex);
    {
      std::lock_guard inbox_lock(mutex);
      armed = false;
    }
    run_inbox();
    end_rounds();
  }

  // Leaves the work that has arrived during the last round to the loop.  Requires node_mutex.
  void end_rounds() {
    {
      std::lock_guard lock(mutex);
      running = false;
      if (node == nullptr || !arm()) return;
    }
    wake_loop();
  }

  // Runs a round if work is due, or for a tick.  Returns false otherwise, before start() and after
  // stop().  The caller holds node_mutex, and must call end_rounds().
  bool run_inbox(bool is_tick = false) {
    Inbox taken;
    {
      std::lock_guard lock(mutex);
      if (stopped || node == nullptr || !(due || is_tick)) return false;
      std::swap(taken, inbox);
      due = held = false;
      running = true;
    }
    const LogScope scope(&keyspace);
    for (auto& work : taken.work) work();
    for (IncomingMessage& m : taken.messages) node->on_message(m.from, m.payload);
    if (!taken.proposals.empty()) node->submit(std::move(taken.proposals));
    if (!taken.reads.empty()) node->read(std::move(taken.reads));
    for (ControlPtr& c : taken.controls) node->control(std::move(c));
    finish_round();
    return true;
  }

  void finish_round() {
    node->flush();
    if (after_flush) after_flush();
  }

  void tick() override {
    std::lock_guard lock(node_mutex);
    // The loop runs nothing if the tick was already due.
    if (!run_inbox(/*is_tick=*/true)) return;
    const LogScope scope(&keyspace);
    node->tick();
    finish_round();
    end_rounds();
  }

  RaftLoop* const loop;
  std::mutex node_mutex;  // held during each round; precedes `mutex`
  Node* node = nullptr;
  std::string keyspace;
  std::function<void()> after_flush;
  std::mutex mutex;
  Inbox inbox;
  bool armed = false;    // the loop is scheduled to run the inbox
  bool held = false;     // there are calls that wait for end_calls()
  bool due = false;      // the inbox has work that must not wait
  bool running = false;  // a thread is in a round, and will check `due` afterwards
  bool stopped = false;
};

RaftThread::RaftThread(uint64_t tick_ms, RaftLoop* shared)
    : own_loop_(shared == nullptr ? std::make_unique<RaftLoop>("kvs-raft", tick_ms) : nullptr),
      impl_(std::make_shared<Impl>(shared != nullptr ? shared : own_loop_.get())) {}

RaftThread::~RaftThread() {
  stop();
}

void RaftThread::start(Node* node, std::function<void()> after_flush) {
  std::lock_guard lock(impl_->node_mutex);
  impl_->node = node;
  impl_->keyspace = LogScope::current();
  impl_->after_flush = std::move(after_flush);
  impl_->loop->add(impl_);
  impl_->end_rounds();
}

void RaftThread::stop() {
  Impl::Inbox rest;
  {
    std::lock_guard lock(impl_->mutex);
    if (std::exchange(impl_->stopped, true)) return;
    std::swap(rest, impl_->inbox);
  }
  impl_->loop->remove(impl_.get());
  if (own_loop_) own_loop_->stop();
  std::lock_guard last_round(impl_->node_mutex);  // it may run on another thread
  for (ProposalPtr& p : rest.proposals) p->fail(Code::kClosed, "the node stopped", Committed::kNo);
  for (ReadPtr& r : rest.reads) r->fail(Code::kClosed, "the node stopped");
  for (ControlPtr& c : rest.controls) c->finish(Code::kClosed, "the node stopped");
}

void RaftThread::post(std::function<void()> work) {
  impl_->put([&](Impl::Inbox* inbox) { inbox->work.push_back(std::move(work)); });
}

void RaftThread::post_lazily(std::function<void()> work) {
  impl_->put([&](Impl::Inbox* inbox) { inbox->work.push_back(std::move(work)); }, /*more=*/true);
}

void RaftThread::dispatch(std::function<void()> work) {
  post_lazily(std::move(work));
  run_calls();
}

void RaftThread::post_messages(std::vector<IncomingMessage> messages, bool more) {
  impl_->put(
      [&](Impl::Inbox* inbox) {
        inbox->messages.insert(inbox->messages.end(), std::make_move_iterator(messages.begin()),
                               std::make_move_iterator(messages.end()));
      },
      more);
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

void RaftThread::run_calls() {
  impl_->run_calls();
}

}  // namespace kvstore::node::runtime
